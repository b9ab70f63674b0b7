/*
 * harbinger pause and harbinger resume: they change the record of paused kinds (config/pause.h), and then tell every replica.
 * A replica that starts in between finds the record.
 */
#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/ops/caller.h"
#include "cli/ops/commands.h"
#include "cli/ops/marker.h"
#include "cli/ops/spill.h"
#include "core/pipeline/key_name.h"
#include "io/os/clock.h"

#include <inttypes.h>
#include <string.h>

const struct command_option cli_pause_options[] = {
    RABBIT_OPTIONS,
    {0},
};

struct pause {
    struct caller *caller;
    struct pause_record record;
    struct err
        unrecorded; /* why the record could not be read or written; its code is 0 otherwise */
};

/* The texts come from other processes. */
static void complain(const struct peer_answer *a, const char *what, const char *reason)
{
    char line[1200];
    (void)snprintf(line, sizeof line, "harbinger: '%s' %s%s", a->instance, what, reason);
    for (char *c = line; *c != '\0'; c++)
        if ((unsigned char)*c < ' ' || *c == 0x7f)
            *c = '?';
    fprintf(stderr, "%s\n", line);
}

static bool has_effect(const struct caller *c, const struct peer_answer *a)
{
    if (!a->has_obeyed)
        complain(
            a,
            "has refused; at most 64 kinds can be paused or resumed by command, so use max_running",
            "");
    else if (c->call.order == PEER_QUERY_PAUSES && a->obstacle[0] != '\0' &&
             strcmp(a->obstacle, "idle") != 0)
        complain(a,
                 "passes its workers to RabbitMQ, so the kind is paused there only once it holds "
                 "the queue: ",
                 a->reason);
    else
        return true;
    return false;
}

/* Whether no replica that has answered the latest call has had a job of its kind. */
static bool is_strange(const struct peer_answers *answers)
{
    for (size_t i = 0; i < answers->n_answers; i++)
        if (answers->answers[i].kind != PEER_QUERY_KIND_IS_STRANGE)
            return false;
    return true;
}

static bool call(struct caller *c, enum peer_query_order order)
{
    c->call.order = order;
    return caller_round(c);
}

/* ---- the record ---- */

/* Returns PAUSE_PLACES if the kind is not recorded. */
static unsigned place_of(const struct pause_record *record, const char *kind)
{
    unsigned place = 0;
    while (place < PAUSE_PLACES && strcmp(record->kinds[place], kind) != 0)
        place++;
    return place;
}

/* The lanes of the places without a kind, as sets. */
struct resumed_lanes {
    unsigned filled; /* they have ready jobs */
    unsigned read;   /* they have a consumer, whose jobs RabbitMQ does not count */
};

static bool count_resumed_lanes(struct pause *p, struct resumed_lanes *out)
{
    *out = (struct resumed_lanes){0};
    for (unsigned place = 0; place < minimum(p->record.n_places, SPILL_PAUSED_LANES); place++) {
        char name[CONF_QUEUE_NAME_BYTES];
        struct queue_count count;
        if (p->record.kinds[place][0] != '\0')
            continue;
        conf_spill_queue_name(p->caller->rabbit->conf, SPILL_FIRST_PAUSED + place, name);
        if (!ask_count(p->caller->rabbit, name, &count))
            return false;
        out->filled |= count.ready > 0 ? 1U << place : 0;
        out->read |= count.consumers > 0 ? 1U << place : 0;
    }
    return true;
}

/* A place whose lane may have jobs of a resumed kind is left out, because the pause would keep them there. */
static bool record_pause(struct pause *p)
{
    struct rabbit *r = p->caller->rabbit;
    const char *kind = p->caller->call.kind;
    unsigned place = place_of(&p->record, kind);
    if (place < PAUSE_PLACES) /* this mends the vhost's marker too */
        return marker_set_pause(r, place, kind);
    struct resumed_lanes lanes;
    if (!count_resumed_lanes(p, &lanes))
        return false;
    unsigned draining = lanes.filled | lanes.read;
    for (place = 0; place < PAUSE_PLACES; place++, draining >>= 1) {
        if (p->record.kinds[place][0] != '\0' || draining & 1)
            continue;
        bool is_set = marker_set_pause(r, place, kind);
        if ((!is_set && r->refused_with != AMQP_PRECONDITION_FAILED) ||
            (is_set && !marker_read_pauses(r, &p->record)))
            return false;
        if (is_set && place_of(&p->record, kind) < PAUSE_PLACES)
            return true;
        if (is_set) {
            if (marker_remove_pause(r, place, false))
                err_set(&r->why, ERR_REFUSED,
                        "the vhost's name is too long, so RabbitMQ does not show the record");
            return false;
        }
    }
    err_set(&r->why, ERR_REFUSED, "%d kinds are paused already", PAUSE_PLACES);
    return false;
}

/* Two commands at once may have recorded the kind twice. */
static bool record_resume(struct pause *p)
{
    for (unsigned place; (place = place_of(&p->record, p->caller->call.kind)) < PAUSE_PLACES;) {
        if (!marker_remove_pause(p->caller->rabbit, place, false))
            return false;
        p->record.kinds[place][0] = '\0';
    }
    return true;
}

/* A name such as `shop/export` is a key, unless it is paused as it is, or a job has had all of it as its kind. Returns false if
 * RabbitMQ fails. */
static bool choose_kind(struct pause *p, const char *name)
{
    struct caller *c = p->caller;
    struct key key;
    struct text kind = key_name_kind(name, &key);
    bool fits =
        (size_t)snprintf(c->call.kind, sizeof c->call.kind, "%s", name) < sizeof c->call.kind;
    if (kind.n == 0 || place_of(&p->record, name) < PAUSE_PLACES)
        return true;
    if (fits && !call(c, PEER_QUERY_LOOKS_UP))
        return false;
    if (is_strange(&c->answers))
        (void)snprintf(c->call.kind, sizeof c->call.kind, "%.*s", (int)kind.n, kind.p);
    return true;
}

/* ---- the outcome ---- */

/* Says which replicas have not done it, and returns whether all have. */
static bool has_reached_all(const struct pause *p)
{
    const struct caller *c = p->caller;
    const struct peer_answers *answers = &c->answers;
    bool ok = false;
    if (c->problem[0] != '\0')
        fprintf(stderr, "harbinger: %s. %s\n", c->problem,
                p->unrecorded.code == 0
                    ? "The change is recorded, and SIGHUP makes a daemon read it"
                    : "max_running and SIGHUP work without that");
    else if (peer_answers_n_silent(answers) > 0)
        fprintf(
            stderr,
            "harbinger: %" PRIu32
            " of the queue's daemons did not answer; see their logs, and run the command again\n",
            peer_answers_n_silent(answers));
    else if (answers->n_answers == 0 && p->unrecorded.code != 0)
        fputs("harbinger: no daemon serves this queue, so nothing was changed; set max_running to "
              "pause a kind from the start\n",
              stderr);
    else
        ok = true;
    for (size_t i = 0; i < answers->n_answers; i++)
        ok = has_effect(c, &answers->answers[i]) && ok;
    return ok;
}

static void print_limits_of_pause(const struct pause *p)
{
    const struct peer_answers *answers = &p->caller->answers;
    unsigned place = place_of(&p->record, p->caller->call.kind);
    char lane[CONF_QUEUE_NAME_BYTES];
    uint64_t n_running = 0;
    for (size_t i = 0; i < answers->n_answers; i++)
        n_running += answers->answers[i].n_of_kind;
    if (n_running > 0)
        printf("workers still have %" PRIu64 " of its jobs\n", n_running);
    if (place < SPILL_PAUSED_LANES) {
        conf_spill_queue_name(p->caller->rabbit->conf, SPILL_FIRST_PAUSED + place, lane);
        printf("Until 'harbinger resume', harbingerd moves its jobs to the spill queue '%s', or "
               "logs fairness.weak.\n",
               lane);
    } else {
        puts("It has no spill queue, so its jobs wait in the window. A full window or a restart "
             "can start them.");
    }
    puts("A job can still run if it is in the queue when a worker connects, or while workers get "
         "their jobs from RabbitMQ, as during a restart.");
}

static int report(const struct pause *p)
{
    const struct caller *c = p->caller;
    const struct conf *conf = c->rabbit->conf;
    const struct peer_answers *answers = &c->answers;
    bool pauses = c->call.order == PEER_QUERY_PAUSES;
    if (p->unrecorded.code != 0)
        fprintf(stderr,
                "harbinger: warning: the change is not recorded in RabbitMQ, so it ends when a "
                "daemon restarts: %s\n",
                p->unrecorded.msg);
    if (answers->n_answers > 0 && is_strange(answers))
        fputs("harbinger: warning: no job has had this kind so far; compare it with 'harbinger "
              "keys'\n",
              stderr);
    if (conf->backend == CONF_BACKEND_PROXY && !has_reached_all(p)) /* a sidecar does not answer */
        return CLI_FAILED;
    queue_print(&(struct chosen_queue){.vhost = conf->vhost, .name = conf->intake.queue});
    fputs(": '", stdout);
    cli_print_string(c->call.kind, SIZE_MAX);
    printf("' is %s", pauses ? "paused" : "not paused");
    if (answers->n_answers > 0)
        printf(" on %zu %s\n", answers->n_answers,
               answers->n_answers == 1 ? "replica" : "replicas");
    else
        puts(conf->backend == CONF_BACKEND_PROXY
                 ? " for the next daemon; none serves this queue now"
                 : "");
    if (pauses)
        print_limits_of_pause(p);
    return CLI_OK;
}

/* ---- the command ---- */

/* A replica that holds the queue takes the jobs from their lanes itself, so they need no room in the intake. But one
 * does not if it may not read the lanes or the record. */
static int bring_back(struct pause *p)
{
    struct rabbit *r = p->caller->rabbit;
    const struct peer_answers *answers = &p->caller->answers;
    mono_t until = 0;
    for (size_t i = 0; i < answers->n_answers; i++)
        if (strcmp(answers->answers[i].state, "holding") == 0)
            until = clock_now() + 2 * PEER_QUERY_OBEY_WITHIN; /* to obey, and to subscribe */
    for (struct resumed_lanes lanes; count_resumed_lanes(p, &lanes);) {
        unsigned left = until != 0 ? lanes.filled & ~lanes.read : lanes.filled;
        if (left == 0)
            return CLI_OK;
        if (clock_now() >= until)
            return spill_restore_resumed(r->conf, left);
        clock_sleep_until(clock_now() + PEER_QUERY_OBEY_WITHIN / 50);
    }
    return ask_failed(r);
}

/* A daemon finds a lane by its place, so the places stay while a lane may have jobs. The daemon deletes those that stay. */
static void remove_spent_places(struct pause *p)
{
    struct rabbit *r = p->caller->rabbit;
    struct resumed_lanes lanes;
    if (p->record.n_places > 0 && marker_read_pauses(r, &p->record) &&
        pause_record_is_spent(&p->record) && count_resumed_lanes(p, &lanes) &&
        (lanes.filled | lanes.read) == 0 && !marker_remove_places(r, p->record.n_places))
        fprintf(stderr, "harbinger: note: the markers of the ended pauses stay: %s\n", r->why.msg);
}

/* A daemon may have been deleting spent places until it got the call. Returns false if RabbitMQ fails. */
static bool confirm_pause(struct pause *p)
{
    struct caller *c = p->caller;
    struct pause_record now;
    unsigned place = place_of(&p->record, c->call.kind);
    if (place == PAUSE_PLACES || c->answers.n_answers == 0)
        return true;
    if (!marker_read_pauses(c->rabbit, &now))
        return false;
    return now.n_places > place ||
           (marker_set_places(c->rabbit, place + 1) && call(c, PEER_QUERY_PAUSES));
}

/* Without the permissions for the record, the replicas still obey the call. */
static int change(struct caller *c, enum peer_query_order order, const char *name)
{
    struct pause p = {.caller = c};
    struct rabbit *r = c->rabbit;
    if (!marker_read_pauses(r, &p.record)) {
        p.unrecorded = r->why;
        p.record = (struct pause_record){0};
    }
    if (!choose_kind(&p, name) || (order == PEER_QUERY_RESUMES && !record_resume(&p)))
        return ask_failed(r);
    if (order == PEER_QUERY_PAUSES && p.unrecorded.code == 0 && !record_pause(&p))
        p.unrecorded = r->why;
    if (!call(c, order) || !confirm_pause(&p))
        return ask_failed(r);
    int code = report(&p);
    if (order == PEER_QUERY_PAUSES)
        return code;
    if (code == CLI_OK)
        code = bring_back(&p);
    if (code == CLI_OK)
        remove_spent_places(&p);
    return code;
}

static int tell_replicas(const struct conf *all, const struct conf *own,
                         enum peer_query_order order, const char *name)
{
    struct rabbit r;
    struct caller *c = NULL;
    /* A resume brings back the jobs of a kind that was paused before a change to the sidecar. */
    if (own->backend == CONF_BACKEND_SIDECAR && order == PEER_QUERY_PAUSES) {
        fprintf(stderr,
                "harbinger: '%s' has backend: sidecar, where RabbitMQ chooses each worker's next "
                "job. Pausing a kind needs backend: proxy\n",
                own->intake.queue);
        return CLI_FAILED;
    }
    int code = caller_open(&r, all, own, &c);
    if (code == CLI_OK)
        code = change(c, order, name);
    caller_free(c);
    rabbit_close(&r);
    return code;
}

static int command(struct args *w, enum peer_query_order order)
{
    struct conf all, own = {0};
    struct key key;
    if (w->n_operands > 1)
        return args_usage(w, "unexpected argument '%s'", w->operands[1]);
    const char *name = w->n_operands > 0 ? w->operands[0] : "";
    size_t n_of_key = key_name_kind(name, &key).n;
    if (name[0] == '\0' || (n_of_key > 0 ? n_of_key : strlen(name)) >= PEER_QUERY_KIND_BYTES)
        return args_usage(w,
                          "name a kind of 1 to 128 bytes, or a key as 'harbinger keys' shows it");
    if (!rabbit_load(w, true, &all))
        return CLI_FAILED;
    int code = queue_choose_one(w, &all, &own);
    if (code == CLI_OK)
        code = tell_replicas(&all, &own, order, name);
    conf_fini(&own);
    conf_fini(&all);
    return code;
}

int cli_pause(struct args *w)
{
    return command(w, PEER_QUERY_PAUSES);
}

int cli_resume(struct args *w)
{
    return command(w, PEER_QUERY_RESUMES);
}
