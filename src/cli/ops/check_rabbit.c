/* What is at RabbitMQ: over AMQP the daemon's own questions, and from the management API what these leave open. */
#include "cli/common/management.h"
#include "cli/common/rabbit.h"
#include "cli/ops/check.h"
#include "config/to_topology.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define ANSWER_FOR (60 * MONO_S) /* all questions; each has its own limit */
#define QUEUES_MAX 100           /* behind one exchange */

/* ---- over AMQP ---- */

struct asked {
    struct topology_of wanted;
    struct topology_object objects[TOPOLOGY_OF_MAX]; /* the same, whatever they are */
    struct topology_found found[TOPOLOGY_OF_MAX];
    char unmet[400]; /* why the fanout exchange (route.h) cannot be used; "" when it can */
    bool done, lost;
};

static void on_topology(void *ctx, const struct topology_report *report)
{
    struct asked *a = ctx;
    a->done = true;
    snprintf(a->unmet, sizeof a->unmet, "%.*s", (int)strcspn(report->unmet, "\n"), report->unmet);
    a->lost = report->result == TOPOLOGY_LOST;
}

/* False when RabbitMQ could not be asked, which has been told then: a login that it refuses is a finding. */
static bool ask(struct check *c, struct asked *a)
{
    struct rabbit r;
    struct topology *t = NULL;
    struct topology_job job = {.mode = TOPOLOGY_CHECK,
                               .objects = a->objects,
                               .n_objects = a->wanted.n,
                               .found = a->found,
                               .done = on_topology,
                               .ctx = a};
    for (size_t i = 0; i < a->wanted.n; i++) {
        a->objects[i] = a->wanted.objects[i];
        a->objects[i].any_arguments = true;
        a->objects[i].n_args = 0;
        if (a->objects[i].kind == TOPOLOGY_EXCHANGE && !a->objects[i].optional)
            a->objects[i].type = NULL;
    }
    bool done = rabbit_open(&r, &c->conf) == 0 && topology_run(r.link, &job, &t) == 0 &&
                rabbit_run(&r, &a->done, ANSWER_FOR) && !a->lost;
    if (!done && r.why.code == ERR_REFUSED)
        check_found(c, "RabbitMQ",
                    "put the user, password and virtual host that RabbitMQ has into amqp.uri (and "
                    "amqp.password_file)",
                    "%s", r.why.msg);
    else if (!done)
        check_unseen(c, "RabbitMQ", r.why.code != 0 ? r.why.msg : "it did not answer");
    if (done)
        c->version = link_server_version(r.link);
    topology_free(t);
    rabbit_close(&r);
    return done;
}

/* ---- one queue ---- */

/* A queue with what was found about it; the JSON is its own. */
struct looked {
    struct check_queue q;
    json_t *arguments, *info;
};

static const char *bare(const char *name)
{
    return strncmp(name, "x-", 2) == 0 ? name + 2 : name;
}

static json_t *arguments_of_shape(const struct shape *s)
{
    json_t *out = json_object();
    for (size_t i = 0; i < s->n_extra; i++) {
        const struct shape_extra *x = &s->extra[i];
        json_object_set_new(out, bare(x->name),
                            x->kind == SHAPE_TEXT   ? json_string(x->text)
                            : x->kind == SHAPE_BOOL ? json_boolean(x->number != 0)
                                                    : json_integer((json_int_t)x->number));
    }
    return out;
}

static json_t *arguments_of_info(const json_t *info)
{
    json_t *out = json_object(), *value;
    const char *name;
    json_object_foreach(json_object_get(info, "arguments"), name, value)
        json_object_set(out, bare(name), value);
    if (json_object_get(info, "type") != NULL)
        json_object_set(out, "queue-type", json_object_get(info, "type"));
    return out;
}

#define HIDDEN "amqp.uri's user has no right to configure it, so it is not told its arguments"

/* Only that it exists is known: its shape is the one that the question began with. */
static bool is_hidden(const struct topology_found *found)
{
    return !found->whole && found->shape.n_extra == 0;
}

/* The management API knows all; AMQP tells the arguments. `found` NULL: only the former was asked. False when nothing is
 * known, which has been told then. */
static bool look(struct check *c, enum check_role role, const char *name,
                 const struct topology_found *found, struct looked *out)
{
    struct err e = {0};
    char what[320];
    *out = (struct looked){.q = {.role = role, .name = name}};
    if (c->management != NULL)
        out->info = management_get(c->management, "queues", name, "", &e);
    if (out->info != NULL) {
        out->arguments = arguments_of_info(out->info);
        out->q.policy = json_object_get(out->info, "effective_policy_definition");
        out->q.consumers = json_object_get(out->info, "consumer_details");
        out->q.transient = json_is_false(json_object_get(out->info, "durable"));
        out->q.auto_delete = json_is_true(json_object_get(out->info, "auto_delete"));
    } else if (found != NULL && !is_hidden(found)) {
        out->arguments = arguments_of_shape(&found->shape);
        if (found->type == TOPOLOGY_QUORUM) /* it may be one without the argument */
            json_object_set_new(out->arguments, "queue-type", json_string("quorum"));
        out->q.transient = found->shape.transient;
        out->q.auto_delete = found->shape.auto_delete;
    }
    out->q.arguments = out->arguments;
    snprintf(what, sizeof what, "queue '%.255s'", name);
    if (c->management != NULL && out->info == NULL)
        check_unseen(c, what, e.msg);
    else if (out->info != NULL && json_object_get(out->info, "policy") == NULL)
        check_unseen(c, what, "the management API has no figures of it yet; ask again in 5 s");
    else if (out->arguments == NULL)
        check_unseen(c, what, HIDDEN);
    return out->arguments != NULL;
}

static void forget(struct looked *l)
{
    json_decref(l->arguments);
    json_decref(l->info);
}

/* ---- against the configuration ---- */

static void say_difference(struct check *c, const char *where, const char *name, const char *exists,
                           const char *configured)
{
    check_found(
        c, where,
        "delete it while it is empty, and harbingerd makes it anew; or configure the same, or "
        "another name",
        "exists with %s %s, configured %s", name, exists, configured);
}

static void format(const json_t *value, char out[64])
{
    if (json_is_string(value))
        snprintf(out, 64, "%s", json_string_value(value));
    else if (json_is_integer(value))
        snprintf(out, 64, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
    else
        snprintf(out, 64, "none");
}

/* What the daemon would refuse at its start. */
static void compare(struct check *c, const struct topology_object *wanted, const struct looked *l)
{
    char where[300];
    snprintf(where, sizeof where, "queue '%s'", wanted->name);
    for (size_t i = 0; i < wanted->n_args && !wanted->any_arguments; i++) {
        const struct topology_arg *a = &wanted->args[i];
        char exists[64], configured[64];
        if (check_is_quorum(&l->q) && strcmp(a->name, "x-max-priority") == 0)
            continue; /* its priorities need no argument */
        format(json_object_get(l->arguments, bare(a->name)), exists);
        if (a->text != NULL)
            snprintf(configured, sizeof configured, "%s", a->text);
        else
            snprintf(configured, sizeof configured, "%" PRId64, a->number);
        if (strcmp(exists, configured) != 0)
            say_difference(c, where, a->name, exists, configured);
    }
}

/* ---- exchanges ---- */

/* Behind a named exchange the queues are the user's to declare: with too few priorities, levels are one. */
static void check_behind(struct check *c, const json_t *binding)
{
    const char *name = json_string_value(json_object_get(binding, "destination"));
    const char *kind = json_string_value(json_object_get(binding, "destination_type"));
    struct looked l;
    if (name == NULL || kind == NULL || strcmp(kind, "queue") != 0 ||
        !look(c, CHECK_WORK, name, NULL, &l))
        return;
    unsigned highest = conf_highest_priority(&c->conf);
    json_int_t there = json_integer_value(json_object_get(l.arguments, "max-priority"));
    char where[300];
    snprintf(where, sizeof where, "queue '%.255s'", name);
    if (there < (json_int_t)highest && !check_is_quorum(&l.q))
        check_found(c, where, "declare it anew with that x-max-priority",
                    "has x-max-priority %" JSON_INTEGER_FORMAT ", and the levels need %u", there,
                    highest);
    check_queue(c, &l.q);
    forget(&l);
}

static json_t *bindings_of(struct check *c, const char *exchange)
{
    struct err e = c->no_management;
    json_t *all = c->management != NULL
                      ? management_get(c->management, "exchanges", exchange, "/bindings/source", &e)
                      : NULL;
    char what[320];
    snprintf(what, sizeof what, "the queues behind exchange '%.255s'", exchange);
    if (all == NULL)
        check_unseen(c, what, e.msg);
    return all;
}

/* The policy's, for the argument was found over AMQP. */
static bool policy_has_alternate(struct check *c, const char *exchange)
{
    struct err e;
    if (c->management == NULL)
        return false;
    json_t *info = management_get(c->management, "exchanges", exchange, "", &e);
    const char *name = json_string_value(json_object_get(info, "policy"));
    json_t *policy = name != NULL ? management_get(c->management, "policies", name, "", &e) : NULL;
    bool has = json_object_get(json_object_get(policy, "definition"), "alternate-exchange") != NULL;
    json_decref(policy);
    json_decref(info);
    return has;
}

static void check_work_exchange(struct check *c, const char *name,
                                const struct topology_found *found)
{
    bool has = policy_has_alternate(c, name);
    char where[300];
    snprintf(where, sizeof where, "exchange '%s'", name);
    if (is_hidden(found))
        check_unseen(c, where, HIDDEN);
    for (size_t i = 0; i < found->shape.n_extra; i++)
        has = has || strcmp(found->shape.extra[i].name, "alternate-exchange") == 0;
    if (has)
        check_found(c, where, "remove it: Harbinger parks or waits with what nobody takes",
                    "has an alternate exchange, and what that takes counts as delivered");
    json_t *all = bindings_of(c, name);
    if (all != NULL && json_array_size(all) == 0)
        check_found(c, where, "bind the workers' queue to it", "has no queue behind it");
    for (size_t i = 0; i < json_array_size(all) && i < QUEUES_MAX; i++)
        check_behind(c, json_array_get(all, i));
    json_decref(all);
}

static void check_reports_exchange(struct check *c, const char *name,
                                   const struct topology_found *found)
{
    char where[300];
    bool bound = false;
    snprintf(where, sizeof where, "exchange '%s'", name);
    if (is_hidden(found))
        check_unseen(c, where, HIDDEN);
    else if (strcmp(found->shape.type, "fanout") != 0)
        say_difference(c, where, "type", found->shape.type, "fanout");
    json_t *all = bindings_of(c, name);
    for (size_t i = 0; i < json_array_size(all); i++) {
        const char *to = json_string_value(json_object_get(json_array_get(all, i), "destination"));
        bound = bound || (to != NULL && strcmp(to, c->conf.reports.queue) == 0);
    }
    if (all != NULL && !bound)
        check_found(c, where, "bind it, or start harbingerd with amqp.topology: declare",
                    "is not bound to queue '%s': no report arrives", c->conf.reports.queue);
    json_decref(all);
}

/* ---- all of it ---- */

static void check_missing(struct check *c, const struct topology_object *o)
{
    char where[300];
    bool made = c->conf.amqp.topology == CONF_TOPOLOGY_DECLARE && !o->must_exist;
    snprintf(where, sizeof where, "%s '%s'", o->kind == TOPOLOGY_QUEUE ? "queue" : "exchange",
             o->name);
    if (!made)
        check_found(c, where,
                    o->must_exist ? "declare it" : "declare it, or set amqp.topology: declare",
                    "does not exist");
}

static void check_away(struct check *c, const struct topology_object *o)
{
    char where[300];
    snprintf(where, sizeof where, "queue '%s'", o->name);
    check_found(c, where, "start the node that has it; RabbitMQ's log says more",
                "is there, but cannot be reached: its node or its process is down");
}

static enum check_role role_of(const struct conf *c, const char *queue)
{
    return strcmp(queue, c->intake.queue) == 0    ? CHECK_INTAKE
           : strcmp(queue, c->parked.queue) == 0  ? CHECK_PARKED
           : strcmp(queue, c->reports.queue) == 0 ? CHECK_REPORTS
                                                  : CHECK_WORK;
}

/* Why the daemon could not publish through its fanout exchange; "" when it could. */
static const char *route_obstacle(const struct check *c, const struct asked *a)
{
    const char *obstacle = route_obstacle_in(&c->conf);
    if (obstacle[0] != '\0')
        return obstacle;
    bool will_be_created = c->conf.amqp.topology == CONF_TOPOLOGY_DECLARE &&
                           strstr(a->unmet, "' " TOPOLOGY_MISSING) != NULL;
    return will_be_created ? "" : a->unmet;
}

static void judge(struct check *c, const struct asked *a)
{
    struct looked of[4] = {0}; /* by role */
    for (size_t i = 0; i < a->wanted.n; i++) {
        const struct topology_object *o = &a->wanted.objects[i];
        const struct topology_found *found = &a->found[i];
        if (o->kind == TOPOLOGY_BINDING || o->optional)
            continue;
        if (found->away) {
            check_away(c, o);
        } else if (!found->exists) {
            check_missing(c, o);
        } else if (o->kind == TOPOLOGY_EXCHANGE) {
            if (strcmp(o->name, c->conf.reports.exchange) == 0)
                check_reports_exchange(c, o->name, found);
            else
                check_work_exchange(c, o->name, found);
        } else {
            enum check_role role = role_of(&c->conf, o->name);
            if (!look(c, role, o->name, found, &of[role]))
                continue;
            compare(c, o, &of[role]);
            check_queue(c, &of[role].q);
        }
    }
    if (of[CHECK_INTAKE].arguments != NULL && of[CHECK_WORK].arguments != NULL)
        check_dead_letters(c, &of[CHECK_INTAKE].q, &of[CHECK_WORK].q);
    if (route_is_wanted(&c->conf) && route_obstacle(c, a)[0] != '\0')
        check_lost_keys(c, of[CHECK_WORK].arguments != NULL ? &of[CHECK_WORK].q : NULL,
                        route_obstacle(c, a));
    for (size_t i = 0; i < ARRAY_SIZE(of); i++)
        forget(&of[i]);
}

void check_rabbit(struct check *c)
{
    struct asked a = {0};
    topology_of(&c->conf, &a.wanted);
    if (!ask(c, &a))
        return;
    if (management_new(&c->conf, &c->management, &c->no_management) < 0) {
        c->management = NULL;
        check_unseen(c, "what policies set", c->no_management.msg);
        check_unseen(c, "the consumers' prefetch", c->no_management.msg);
    }
    judge(c, &a);
    management_free(c->management);
    c->management = NULL;
}
