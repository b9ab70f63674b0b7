#include "check/check_facts.h"

#include "check/partition.h"
#include "config/known_rules.h"
#include "config/management_uri.h"
#include "config/spill.h"
#include "io/amqp/header_names.h"

#include <stdio.h>
#include <string.h>

/* Every user of the API may ask this. Once it has been answered, a 404 means that an object is missing and
 * not that management.uri is wrong. */
#define QUESTION_LOGIN ((struct management_path){"whoami", NULL, ""})
#define QUESTION_OWNER ((struct management_path){MANAGEMENT_OVERVIEW, NULL, ""})

#define NOT_SHOWN "the management API does not show it to this user"
#define POLICIES  "effective_policy_definition"

enum { KEY_BYTES = 320 };

void check_facts_init(struct check_facts *e, const struct conf *c)
{
    *e = (struct check_facts){.conf = c, .cluster = "", .doubts_api = management_is_guessed(c)};
    topology_of(c, &e->wanted);
    conf_spill_queue_name(c, 0, e->spill_queue);
    struct short_names names;
    (void)short_names_of(c, &names);
    memcpy(e->short_queue, names.queue, sizeof e->short_queue);
    check_facts_forget_answers(e);
}

void check_facts_fini(struct check_facts *e)
{
    json_decref(e->answers);
    json_decref(e->earlier);
    e->answers = e->earlier = NULL;
}

/* ---- the topology ---- */

/* `found` leaves out what is configured. The daemon has compared that itself, and reports any difference. */
static void add_configured(const struct topology_object *o, struct shape *shape)
{
    if (o->kind == TOPOLOGY_EXCHANGE && o->type != NULL)
        snprintf(shape->type, sizeof shape->type, "%s", o->type);
    for (size_t i = 0; i < o->n_args && !o->any_arguments; i++)
        shape_add(shape, o->args[i].name, o->args[i].text, o->args[i].number);
}

void check_facts_take_topology(struct check_facts *e, const struct topology_of *checked,
                               const struct topology_found found[],
                               const struct topology_report *report)
{
    snprintf(e->unmet, sizeof e->unmet, "%.*s", (int)strcspn(report->unmet, "\n"), report->unmet);
    e->has_topology = true;
    for (size_t i = 0; i < e->wanted.n; i++) {
        e->found[i] = found[i];
        e->wanted.facts[i] = checked->facts[i];
        if (found[i].whole || found[i].shape.n_extra > 0)
            add_configured(&e->wanted.objects[i], &e->found[i].shape);
    }
}

int check_facts_index(const struct check_facts *e, enum topology_kind kind, const char *name)
{
    for (size_t i = 0; i < e->wanted.n; i++)
        if (e->wanted.objects[i].kind == kind && strcmp(e->wanted.objects[i].name, name) == 0)
            return (int)i;
    return -1;
}

bool check_facts_lacks(const struct check_facts *e, size_t index)
{
    return e->has_topology && !e->found[index].exists && !e->found[index].away;
}

bool check_facts_awaits(const struct check_facts *e, enum topology_kind kind, const char *name)
{
    int i = check_facts_index(e, kind, name);
    return i >= 0 && e->conf->amqp.topology == CONF_TOPOLOGY_DECLARE &&
           !e->wanted.objects[i].must_exist && check_facts_lacks(e, (size_t)i);
}

/* ---- probes ---- */

static bool probe_if(bool needed, enum probe_kind kind, const char *name, struct probe *out)
{
    *out = (struct probe){.kind = kind};
    return snprintf(out->name, sizeof out->name, "%s", name) < (int)sizeof out->name && needed;
}

/* A daemon does not probe for each queue of a list that may never be needed. The first use shows a refusal. */
static bool can_wait(const struct check_facts *e, const char *queue)
{
    int i = check_facts_index(e, TOPOLOGY_QUEUE, queue);
    return e->is_quiet && i >= 0 && e->wanted.objects[i].on_demand &&
           check_facts_lacks(e, (size_t)i);
}

static bool probe_creation(const struct check_facts *e, const char *queue, struct probe *out)
{
    return probe_if(check_facts_awaits(e, TOPOLOGY_QUEUE, queue) && !can_wait(e, queue),
                    PROBE_CONFIGURE_QUEUE, queue, out);
}

struct queue_facts check_facts_intake_facts(const struct check_facts *e)
{
    struct settings s;
    check_facts_settings(e, e->conf->intake.queue, &s);
    struct queue_facts facts = settings_facts(&s);
    settings_fini(&s);
    return facts;
}

bool check_facts_spills(const struct check_facts *e)
{
    return e->conf->spill.enabled && e->conf->backend == CONF_BACKEND_PROXY;
}

/* The first lane stands for all of them, and exists if any does. */
static bool probe_spill(const struct check_facts *e, enum need need, struct probe *out)
{
    unsigned lane = need > NEED_COUNT_SPILL ? need - NEED_COUNT_SPILL : 0;
    char name[CONF_QUEUE_NAME_BYTES];
    conf_spill_queue_name(e->conf, lane, name);
    if (need == NEED_CREATE_SPILL)
        return probe_if(check_facts_spills(e) && e->conf->amqp.topology == CONF_TOPOLOGY_DECLARE,
                        PROBE_CONFIGURE_QUEUE, name, out);
    if (need == NEED_READ_SPILL)
        return probe_if(check_facts_spills(e), PROBE_READ_QUEUE, name, out);
    unsigned first = spill_first_of(lane);
    return probe_if(
        e->counts_spilled &&
            (lane == first || e->probes[NEED_COUNT_SPILL + first].result == PROBE_GRANTED),
        PROBE_COUNT, name, out);
}

/* Counting a missing queue is an error in RabbitMQ's log, so a quiet check counts only one that the management API has shown. */
static bool probe_unlisted(const struct check_facts *e, const char *name, struct probe *out)
{
    bool may_exist = !e->is_quiet || check_facts_answer(e, QUESTION_QUEUE(name), NULL) != NULL;
    return probe_if(name[0] != '\0' && may_exist, PROBE_COUNT, name, out);
}

bool check_facts_probe_for(const struct check_facts *e, enum need need, struct probe *out)
{
    if (need >= NEED_CREATE_SPILL)
        return probe_spill(e, need, out);
    const struct conf *c = e->conf;
    if (need >= NEED_COUNT_UNLISTED)
        return probe_unlisted(e, c->unlisted[need - NEED_COUNT_UNLISTED], out);
    struct queue_facts intake = check_facts_intake_facts(e);
    bool is_sidecar = c->backend == CONF_BACKEND_SIDECAR;
    bool restores = is_sidecar && !e->is_of_daemon;
    bool creates_copies = restores && c->amqp.topology == CONF_TOPOLOGY_DECLARE;
    char copies[300];
    (void)copies_exchange_name(c->intake.queue, copies, sizeof copies);
    switch (need) {
    case NEED_READ_INTAKE: return probe_if(true, PROBE_READ_QUEUE, c->intake.queue, out);
    case NEED_READ_REPORTS:
        return probe_if(!can_wait(e, c->reports.queue), PROBE_READ_QUEUE, c->reports.queue, out);
    case NEED_WRITE_DEFAULT: return probe_if(true, PROBE_WRITE_EXCHANGE, "", out);
    case NEED_WRITE_COPIES:
        return probe_if((intake.type == TOPOLOGY_QUORUM || check_facts_spills(e)) &&
                            intake.has_dead_letters && !intake.has_dead_letter_key,
                        PROBE_WRITE_EXCHANGE, copies, out);
    case NEED_BIND_REPORTS:
        probe_if(true, PROBE_BIND, c->reports.queue, out);
        snprintf(out->exchange, sizeof out->exchange, "%s", c->reports.exchange);
        return c->amqp.topology == CONF_TOPOLOGY_DECLARE && !can_wait(e, c->reports.queue);
    case NEED_CREATE_PARKED: return probe_creation(e, c->parked.queue, out);
    case NEED_CREATE_WORK: return probe_creation(e, c->work.queue, out);
    case NEED_CREATE_REPORTS: return probe_creation(e, c->reports.queue, out);
    case NEED_CREATE_REPORTS_EXCHANGE:
        return probe_if(check_facts_awaits(e, TOPOLOGY_EXCHANGE, c->reports.exchange),
                        PROBE_CONFIGURE_EXCHANGE, c->reports.exchange, out);
    case NEED_READ_NEW_WORK:
        return probe_if(is_sidecar && intake.has_dead_letters &&
                            check_facts_awaits(e, TOPOLOGY_QUEUE, c->work.queue),
                        PROBE_READ_QUEUE, c->work.queue, out);
    case NEED_RESTORE_READ: return probe_if(restores, PROBE_READ_QUEUE, c->work.queue, out);
    case NEED_RESTORE_CREATE:
        return probe_if(creates_copies, PROBE_CONFIGURE_EXCHANGE, copies, out);
    case NEED_RESTORE_WRITE: return probe_if(restores, PROBE_WRITE_EXCHANGE, copies, out);
    case NEED_RESTORE_BIND:
        probe_if(true, PROBE_BIND, c->intake.queue, out);
        return copies_exchange_name(c->intake.queue, out->exchange, sizeof out->exchange) &&
               creates_copies;
    case NEED_COUNT_SHORT:
        return probe_if(restores && e->short_queue[0] != '\0' &&
                            !check_facts_shows_missing(e, e->short_queue),
                        PROBE_COUNT, e->short_queue, out);
    case NEED_COUNT_WORK:
    case NEED_COUNT_UNLISTED:
    case NEED_CREATE_SPILL:
    case NEED_READ_SPILL:
    case NEED_COUNT_SPILL:
    case N_NEEDS: break;
    }
    int work = check_facts_index(e, TOPOLOGY_QUEUE, c->work.queue);
    bool may_exist = work >= 0 && (!e->has_topology || e->found[work].exists);
    return probe_if(may_exist, PROBE_COUNT, c->work.queue, out);
}

/* ---- the management API ---- */

static const char *key_of(const struct management_path *p, char out[KEY_BYTES])
{
    snprintf(out, KEY_BYTES, "%s%s %s", p->kind, p->rest, p->name != NULL ? p->name : "");
    return out;
}

void check_facts_forget_answers(struct check_facts *e)
{
    check_facts_fini(e);
    e->no_management = (struct err){0};
    e->has_just_answered = e->intake_was_unreadable = false;
    if (!management_has_uri(e->conf))
        err_set(&e->no_management, ERR_CONFIG, "management.uri is not set");
}

static void forget(struct check_facts *e, struct management_path question)
{
    char key[KEY_BYTES];
    json_object_del(e->answers, key_of(&question, key));
}

void check_facts_forget_queues(struct check_facts *e)
{
    json_decref(e->earlier);
    e->earlier = json_copy(e->answers);
    forget(e, QUESTION_QUEUE(e->conf->intake.queue));
    forget(e, QUESTION_RULES(e->conf->intake.queue));
    forget(e, QUESTION_QUEUE_SOURCES(e->conf->intake.queue));
    if (e->wanted.has_heir) {
        forget(e, QUESTION_QUEUE(e->conf->work.queue));
        forget(e, QUESTION_RULES(e->conf->work.queue));
    }
    if (e->watches_short_queue) {
        forget(e, QUESTION_QUEUE(e->short_queue));
        forget(e, QUESTION_RULES(e->short_queue));
    }
    e->has_just_answered = e->intake_was_unreadable = false;
}

static bool is_about_queue(const struct management_path *question)
{
    return strcmp(question->kind, "queues") == 0 && question->rest[0] != '/';
}

static bool is_about_intake(const struct check_facts *e, const struct management_path *question)
{
    return is_about_queue(question) && strcmp(question->name, e->conf->intake.queue) == 0;
}

/* It takes `entry`. */
static void store(struct check_facts *e, const struct management_path *question, json_t *entry)
{
    char key[KEY_BYTES];
    if (json_object_set_new_nocheck(e->answers, key_of(question, key), entry) < 0)
        err_plain(&e->no_management, ERR_NOMEM);
}

/* Returns a copy of `answer` with this member of `from`, if that has it. */
static json_t *with_member(json_t *answer, const json_t *from, const char *name)
{
    json_t *copy = json_copy(answer), *value = json_object_get(from, name);
    if (value != NULL && json_is_object(copy) && json_object_set(copy, name, value) < 0) {
        json_decref(copy);
        return NULL;
    }
    return copy;
}

/* The answer without statistics stands for both questions if it is a refusal, or has all that is needed. */
static void merge(struct check_facts *e, const struct management_path *question, json_t *entry)
{
    struct management_path whole = QUESTION_QUEUE(question->name);
    char key[KEY_BYTES];
    const json_t *earlier = json_object_get(e->earlier, key_of(&whole, key));
    if (question->rest[0] == '\0')
        store(
            e, &whole,
            with_member(entry, check_facts_answer(e, QUESTION_RULES(whole.name), NULL), POLICIES));
    else if (json_is_string(entry) ||
             (e->skips_statistics && json_object_get(entry, POLICIES) != NULL))
        store(e, &whole, with_member(entry, earlier, "consumer_details"));
}

void check_facts_take_answer(struct check_facts *e, const struct management_path *question,
                             const struct management_answer *a)
{
    bool has_body = json_is_object(a->body) || json_is_array(a->body);
    /* A connection that breaks right after an answer has cut this one. Otherwise the API is just down. */
    if (is_about_intake(e, question))
        e->intake_was_unreadable = a->not_json || (a->broke_off && e->has_just_answered);
    e->has_just_answered = a->why.code != ERR_LOST;
    /* Each further question would wait for its time limit too. */
    if (a->why.code == ERR_LOST || (a->body == NULL && question->name == NULL)) {
        e->no_management = a->why;
        return;
    }
    if (e->doubts_api) {
        e->doubts_api = management_check_cluster(a->body, e->cluster, &e->no_management) < 0;
        return;
    }
    if (e->answers == NULL)
        e->answers = json_object();
    json_t *entry = has_body       ? json_incref(a->body)
                    : a->not_found ? json_string(NOT_SHOWN)
                                   : json_string_nocheck(a->why.msg);
    store(e, question, json_incref(entry));
    if (entry != NULL && is_about_queue(question))
        merge(e, question, entry);
    json_decref(entry);
}

const json_t *check_facts_answer(const struct check_facts *e, struct management_path question,
                                 const char **why)
{
    char key[KEY_BYTES];
    const json_t *entry = json_object_get(e->answers, key_of(&question, key));
    if (why != NULL)
        *why = json_is_string(entry) ? json_string_value(entry) : e->no_management.msg;
    return json_is_string(entry) ? NULL : entry;
}

bool check_facts_is_open(const struct check_facts *e, struct management_path question,
                         struct management_path *out)
{
    char key[KEY_BYTES];
    *out = question;
    return json_object_get(e->answers, key_of(&question, key)) == NULL;
}

const char *check_facts_bound_queue(const json_t *binding)
{
    const char *kind = json_string_value(json_object_get(binding, "destination_type"));
    return kind != NULL && strcmp(kind, "queue") == 0
               ? json_string_value(json_object_get(binding, "destination"))
               : NULL;
}

/* RabbitMQ 3 shows no policies without statistics. */
static bool next_about_queue(const struct check_facts *e, const char *name,
                             struct management_path *out)
{
    if (!check_facts_is_open(e, QUESTION_QUEUE(name), out))
        return false;
    struct management_path whole = *out;
    if (!server_version_at_least(e->version, 4, 0) ||
        !check_facts_is_open(e, QUESTION_RULES(name), out))
        *out = whole;
    return true;
}

static bool next_about(const struct check_facts *e, const struct topology_object *o,
                       struct management_path *out)
{
    if (o->kind == TOPOLOGY_QUEUE)
        return next_about_queue(e, o->name, out);
    if (o->kind != TOPOLOGY_EXCHANGE || o->optional)
        return false;
    return check_facts_is_open(e, QUESTION_BINDINGS(o->name), out);
}

/* A daemon without short workers asks only before a topology check, for a queue that an earlier one has left. */
static bool asks_about_short_queue(const struct check_facts *e, bool own_queues)
{
    return e->short_queue[0] != '\0' &&
           (e->is_of_daemon ? own_queues || e->watches_short_queue : !own_queues);
}

bool check_facts_next_question(const struct check_facts *e, bool own_queues,
                               struct management_path *out)
{
    if (e->no_management.code != 0)
        return false;
    if (check_facts_is_open(e, e->doubts_api ? QUESTION_OWNER : QUESTION_LOGIN, out))
        return true;
    for (size_t i = 0; i < e->wanted.n; i++) {
        const struct topology_object *o = &e->wanted.objects[i];
        if ((o->kind == TOPOLOGY_QUEUE || !own_queues) && next_about(e, o, out))
            return true;
    }
    if (own_queues && e->is_quiet && !e->conf->spill.enabled &&
        next_about_queue(e, e->spill_queue, out))
        return true;
    if (asks_about_short_queue(e, own_queues) && next_about_queue(e, e->short_queue, out))
        return true;
    for (size_t i = 0; e->is_quiet && !own_queues && i < CONF_N_UNLISTED; i++)
        if (e->conf->unlisted[i][0] != '\0' && next_about_queue(e, e->conf->unlisted[i], out))
            return true;
    if (e->conf->backend != CONF_BACKEND_PROXY)
        return !own_queues &&
               check_facts_answer(e, QUESTION_QUEUE(e->conf->work.queue), NULL) != NULL &&
               check_facts_is_open(e, QUESTION_QUEUE_SOURCES(e->conf->work.queue), out);
    struct partition_search search = partition_search(e);
    *out = search.question;
    return search.has_question;
}

/* ---- both ---- */

bool check_facts_settings(const struct check_facts *e, const char *queue, struct settings *out)
{
    int i = check_facts_index(e, TOPOLOGY_QUEUE, queue);
    if (settings_of_answer(check_facts_answer(e, QUESTION_QUEUE(queue), NULL), e->version, out))
        return true;
    if (i < 0 || !e->has_topology)
        return false;
    const struct topology_found *found = &e->found[i];
    bool is_shown = found->exists && (found->whole || found->shape.n_extra > 0);
    if (!is_shown || !settings_of_shape(found->type, &found->shape, e->version, out))
        return false;
    if (found->whole && policies_are_waived(e->conf))
        out->policy = json_object();
    return true;
}

bool check_facts_shows_policies(const struct check_facts *e)
{
    const char *intake = e->conf->intake.queue;
    struct settings s;
    bool shows =
        settings_of_answer(check_facts_answer(e, QUESTION_QUEUE(intake), NULL), e->version, &s) &&
        s.policy != NULL;
    settings_fini(&s);
    return shows;
}

bool check_facts_shows_missing(const struct check_facts *e, const char *queue)
{
    const char *why;
    return check_facts_answer(e, QUESTION_QUEUE(e->conf->intake.queue), NULL) != NULL &&
           check_facts_answer(e, QUESTION_QUEUE(queue), &why) == NULL &&
           strcmp(why, NOT_SHOWN) == 0;
}

bool check_facts_awaits_policies(const struct check_facts *e, const char *queue)
{
    struct settings s;
    bool awaits =
        settings_of_answer(check_facts_answer(e, QUESTION_QUEUE(queue), NULL), e->version, &s) &&
        s.policy == NULL;
    settings_fini(&s);
    return awaits;
}
