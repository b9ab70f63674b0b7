/*
 *   waiting <-> counting -> probing -> taking -> recounting -> publishing -> counting ...
 *                                                  <-> holding
 *
 * From any of these, a subscription ends through
 *
 *   cancelling -> replacing -> leaving <-> lingering -> counting or ended
 *
 * A quorum queue counts each requeue against a job's delivery limit, so the mover asks the work
 * queue only for jobs that it expects to publish. The prefetch is the size of a batch, and the ack
 * of one batch is the request for the next. That ack therefore waits for the next count. If the
 * room does not suit the prefetch any more, the subscription is cancelled before the ack.
 *
 * The subscription is also a lock between movers. Each subscribes, sees that it is the only
 * consumer, counts the intake, and stays subscribed until its copies are confirmed. Of two that
 * overlap, the later one sees the other and publishes nothing. Each may see the other, so a
 * daemon tries again after a random pause.
 *
 * Callbacks only note what has happened and wake the timer, which makes all moves between phases.
 */
#include "restore/restore.h"

#include "base/num.h"
#include "io/amqp/canary.h"
#include "io/amqp/channel.h"
#include "io/amqp/copier.h"
#include "io/amqp/uri.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/timer.h"
#include "restore/reader.h"
#include "restore/room.h"

#include <inttypes.h>
#include <stdlib.h>

#define WATCH_EVERY     (100 * MONO_MS)
#define COUNT_FRESH_FOR (20 * MONO_MS)
/* A busy intake has room only for moments, so it is counted as often as after so short a wait. */
#define BUSY_IDLE_FOR (160 * MONO_MS)
/* The counts miss those moments while jobs come just as others leave, so it stays busy for so long after a change. */
#define STAYS_BUSY_FOR (5 * MONO_S)
/* Such a moment can be over before the jobs are here. They then wait so long for the next one, which saves their requeue. */
#define HOLDS_FOR (2 * MONO_S)
/* Jobs that are not delivered for so long have expired, or were purged or fetched. */
#define SILENCE_FOR (5 * MONO_S)
/* A quorum queue counts a cancelled consumer until it has applied its acks. One that stays for
 * longer than this is somebody else. */
#define LINGER_FOR (3 * MONO_S)
/* After a daemon's last batch, or once somebody else takes jobs, the wait keeps jobs from a new worker, and core/forward doubts
 * a new consumer anyway. */
#define LAST_LINGER_FOR (1 * MONO_S)
/* A consumer that is there at every count for so long is a worker, or a mover that goes on. */
#define SHARED_FOR (300 * MONO_MS)
/* The longest pause after meeting a consumer. It is random, so that two movers do not meet again. */
enum { LONGEST_YIELD_MS = 200 };

enum restore_phase {
    WAITING,    /* for room */
    COUNTING,   /* the source and the intake */
    PROBING,    /* the canary is under way */
    TAKING,     /* deliveries are under way */
    RECOUNTING, /* the intake, now that the jobs are here */
    HOLDING,    /* the pause before it is counted again, because its room has gone */
    PUBLISHING,
    CANCELLING,
    REPLACING, /* jobs that must not be requeued are copied to the work queue's tail */
    LEAVING,   /* all jobs are settled, and the consumers are being counted */
    LINGERING, /* the pause before they are counted again */
    ENDED,
};

struct restore {
    struct restore_options o;
    struct restore_outcome outcome;
    char login[256];
    struct restore_reader *reader;
    struct copier *copier; /* NULL until it is needed */
    struct canary *canary;
    struct canary *way_back; /* NULL unless the run has yet to try that exchange */
    struct event *timer;

    enum restore_phase phase;
    mono_t entered_at;
    mono_t due_at; /* the end of a pause, or of the patience for an answer */
    mono_t moved_at, settled_at, asked_at;
    mono_t shared_since; /* 0 if the latest count found no other consumer */
    bool must_yield;
    bool is_finishing, is_hurried;
    uint16_t prefetch;  /* for the next batch */
    uint64_t most_left; /* of the counts since the jobs were settled */

    /* The intake. */
    struct channel *channel; /* NULL after a failure */
    struct restore_gauge gauge;
    bool awaits_count;
    mono_t changed_at; /* its depth */
    mono_t fresh_until;
    bool is_far; /* a count goes stale within a round trip */
    uint32_t n_consumers;
    uint64_t n_expected; /* the least that the next count should find; 0 if that is unknown */
};

static bool reads_work_queue(const struct restore *r)
{
    return r->o.n_spill_queues == 0;
}

static const char *target_of(const struct restore *r)
{
    return r->o.onward != NULL ? r->o.conf->work.queue : r->o.conf->intake.queue;
}

static void wake(void *ctx)
{
    struct restore *r = ctx;
    timer_soon(r->timer);
}

static void enter(struct restore *r, enum restore_phase phase)
{
    r->phase = phase;
    r->entered_at = clock_now();
    r->due_at = r->entered_at + r->o.conf->amqp.confirm_timeout;
}

static void pause_in(struct restore *r, enum restore_phase phase, mono_t idle_since)
{
    enter(r, phase);
    r->due_at = r->entered_at + restore_pause_for(r->entered_at - idle_since);
}

/* ---- reasons to end ---- */

static bool has_failed(const struct restore *r)
{
    return r->outcome.why.code != 0;
}

static bool is_ending(const struct restore *r)
{
    return has_failed(r) || r->outcome.met_consumer || r->is_finishing;
}

static void fail(struct restore *r, int code, const char *why)
{
    if (!has_failed(r))
        err_set(&r->outcome.why, code, "%s", why);
}

static void check(struct restore *r, int code)
{
    if (code < 0)
        fail(r, code, err_name(code));
}

static void fail_when_full(struct restore *r, const char *limit)
{
    if (!has_failed(r))
        err_set(&r->outcome.why, ERR_REFUSED, "the queue has reached its %s%s", limit,
                r->o.is_command ? ". Run this command again when workers have made room" : "");
}

static void fail_at_bytes(struct restore *r)
{
    fail(r, ERR_REFUSED,
         r->o.is_command ? "the queue's max-length-bytes could drop jobs. Run this command again "
                           "when workers have emptied the queue"
                         : "a job is larger than the queue's max-length-bytes");
}

static void fail_unanswered(struct restore *r)
{
    if (!link_is_up(r->o.publish))
        check(r, ERR_LOST);
    else if (link_is_blocked(r->o.publish))
        fail(r, ERR_TIMEOUT, "RabbitMQ blocks publishers (memory or disk alarm)");
    else
        check(r, ERR_TIMEOUT);
}

static bool can_publish(const struct restore *r)
{
    return link_is_up(r->o.publish) && !link_is_blocked(r->o.publish);
}

static void note_consumers(struct restore *r, const struct restore_reader_view *v)
{
    if (v->shared_queue == NULL) {
        r->shared_since = 0;
        return;
    }
    if (r->shared_since == 0)
        r->shared_since = clock_now();
    r->must_yield = true;
    r->outcome.met_consumer =
        r->o.is_command || v->n_left == 0 || clock_now() - r->shared_since >= SHARED_FOR;
    if (r->o.is_command && !has_failed(r))
        err_set(&r->outcome.why, ERR_REFUSED,
                "'%.120s': it has another consumer now; stop harbingerd first", v->shared_queue);
}

/* ---- counting the intake ---- */

/* An unseen limit with drop-head shows only in a queue that does not grow. */
static bool watches_growth(const struct restore *r)
{
    return r->o.is_command && !r->o.ignores_limit && !r->o.intake->policies_known &&
           !r->o.intake->message_ttl_ms.is_set && r->n_consumers == 0;
}

static void on_count(void *ctx, const amqp_method_t *reply)
{
    struct restore *r = ctx;
    const amqp_queue_declare_ok_t *ok = reply->decoded;
    if (ok->message_count != r->gauge.ready)
        r->changed_at = clock_now();
    restore_gauge_count(&r->gauge, ok->message_count);
    r->n_consumers = ok->consumer_count;
    if (watches_growth(r) && ok->message_count < r->n_expected && !has_failed(r))
        err_set(&r->outcome.why, ERR_REFUSED,
                "the queue has %" PRIu64 " jobs fewer than it should, so a policy's length limit "
                "may have dropped them. Set management.uri, or add --ignore-limit if they expired "
                "or were fetched",
                r->n_expected - ok->message_count);
    r->n_expected = 0;
    r->awaits_count = false;
    r->fresh_until = clock_now() + COUNT_FRESH_FOR;
    wake(r);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct restore *r = ctx;
    if (why->kind != LOSS_CHANNEL)
        check(r, ERR_LOST);
    else if (loss_says_missing(why))
        fail(r, ERR_REFUSED, "the queue does not exist; declare it first");
    else
        fail(r, ERR_REFUSED, why->text);
    channel_free(r->channel);
    r->channel = NULL;
    r->awaits_count = false;
    wake(r);
}

static void count_intake(struct restore *r)
{
    amqp_queue_declare_t declare = {.queue = lib_string(target_of(r)), .passive = true};
    int code = r->channel != NULL
                   ? channel_call(r->channel, AMQP_QUEUE_DECLARE_METHOD, &declare, on_count)
                   : ERR_LOST;
    check(r, code);
    r->awaits_count = code == 0;
}

static struct restore_room room_now(const struct restore *r)
{
    return restore_room(&r->gauge, clock_now() - r->moved_at);
}

/* ---- publishing ---- */

static void on_copied(void *ctx, void *cookie, enum copier_result result)
{
    struct restore *r = ctx;
    struct restore_job *job = cookie;
    struct copier_stats stats = copier_stats(r->copier);
    job->is_copied = result == COPIER_COPIED;
    wake(r);
    if (r->phase == REPLACING) {
        /* The job is requeued. The run goes on if the cause has passed: a limit that it now knows, or another mover. */
        if (!job->is_copied && r->gauge.ceiling == 0 && !r->must_yield)
            fail(r, ERR_REFUSED, "the work queue has refused a job that could not be moved");
    } else if (job->is_copied) {
        r->outcome.n_moved++;
        r->outcome.n_misrouted = stats.n_misrouted;
        r->outcome.n_other_user = stats.n_other_user;
        r->moved_at = clock_now();
        canary_note_confirm(r->canary);
    } else if (stats.cause == COPIER_FULL) {
        if (reads_work_queue(r) && restore_gauge_refuse(&r->gauge))
            restore_reader_allow_again(r->reader);
        else
            fail_when_full(r, "length limit, or has failed");
    } else if (stats.cause == COPIER_FRAME) {
        fail(r, ERR_REFUSED, "the headers do not fit into a frame of amqp.frame_max");
    } else {
        fail(r, ERR_REFUSED, copier_problem(r->copier));
    }
}

/* RabbitMQ has requeued the jobs of a lost connection, so their copies would be duplicates. */
static bool is_wanted(void *ctx, void *cookie)
{
    const struct restore *r = ctx;
    return link_is_up(r->o.consume);
}

static void put(struct restore *r, const struct copier_item *item)
{
    const struct conf *conf = r->o.conf;
    struct copier_options options = {
        .link = r->o.publish,
        .queue = target_of(r),
        .login = r->login,
        .impersonate = true, /* the first job of another user shows whether that is so */
        .may_declare = conf->amqp.topology == CONF_TOPOLOGY_DECLARE,
        .command_window = r->o.batch,
        .window_bytes = UINT64_MAX,
        /* Longer than the mover's patience, because this timeout ends the connection. */
        .confirm_timeout_for = 2 * conf->amqp.confirm_timeout,
    };
    struct copier_events events = {.is_wanted = is_wanted, .done = on_copied, .ctx = r};
    int code = r->copier != NULL ? 0 : copier_new(&options, &events, &r->copier);
    check(r, code < 0 ? code : copier_put(r->copier, item));
}

static void publish_job(struct restore *r, struct restore_job *job)
{
    check(r, restore_job_age(job, clock_unix_ms()));
    struct copier_item item = {.message = job->message,
                               .history = job->history,
                               .queue_ttl_ms = r->o.intake->message_ttl_ms,
                               .is_bare = job->is_plain,
                               .cookie = job};
    if (job->is_moved)
        item.to = (struct message_address){message_exchange(job->message),
                                           message_routing_key(job->message)};
    item.history.generation = copy_next_generation(job->history.generation);
    restore_gauge_publish(&r->gauge, job->message->n_body);
    put(r, &item);
}

static void publish_batch(struct restore *r)
{
    struct restore_room room = room_now(r);
    uint64_t n_lasting = 0;
    for (uint64_t n = 0; n < minimum(room.n_fitting, r->o.batch) && !has_failed(r); n++) {
        struct restore_job *job = restore_reader_peek(r->reader);
        if (job == NULL)
            break;
        if (job->stays) {
            restore_reader_take(r->reader);
            continue;
        }
        if (job->message->n_body > room.bytes) {
            if (n == 0)
                fail_at_bytes(r);
            break;
        }
        room.bytes -= job->message->n_body;
        n_lasting += copy_expiration_ms(job->message) == UINT64_MAX;
        restore_reader_take(r->reader);
        publish_job(r, job);
    }
    r->n_expected = watches_growth(r) ? r->gauge.ready + n_lasting : 0;
    enter(r, PUBLISHING);
}

static void replace_jobs(struct restore *r)
{
    struct restore_job *job;
    for (size_t i = 0; can_publish(r) && (job = restore_reader_job(r->reader, i)) != NULL; i++) {
        const struct message *m = job->replacement;
        if (m != NULL && !job->is_copied)
            put(r, &(struct copier_item){.message = m,
                                         .to = {message_exchange(m), message_routing_key(m)},
                                         .cookie = job});
    }
    enter(r, REPLACING);
}

/* Copies that an alarm has caught arrive when it ends, so giving up on them duplicates their jobs.
 * A daemon therefore waits, as it does for forwarded jobs. A copier that is given up is freed, because the reader is about to free its jobs. */
static bool awaits_confirms(struct restore *r)
{
    if (r->copier == NULL || copier_pending(r->copier) == 0)
        return false;
    if (!r->o.is_command && link_is_blocked(r->o.publish))
        r->due_at = clock_now() + r->o.conf->amqp.confirm_timeout;
    if (clock_now() < r->due_at && (r->is_hurried ? can_publish(r) : link_is_up(r->o.publish)))
        return true;
    fail_unanswered(r);
    copier_free(r->copier, NULL);
    r->copier = NULL;
    return false;
}

/* ---- the phases ---- */

static void count_or_end(struct restore *r)
{
    enter(r, is_ending(r) ? ENDED : COUNTING);
    if (r->phase == ENDED)
        return;
    restore_reader_count(r->reader);
    count_intake(r);
}

static void unsubscribe(struct restore *r)
{
    if (restore_reader_view(r->reader).prefetch == 0) {
        count_or_end(r);
        return;
    }
    restore_reader_cancel(r->reader);
    enter(r, CANCELLING);
}

/* A command merges the spill queues with a whole batch of each. The daemon starts with one job, so that a
 * lasting failure touches no others, and it learns their size before it holds many. */
static uint16_t prefetch_for(const struct restore *r, uint64_t n_wanted, uint64_t largest_bytes)
{
    uint64_t n = minimum(n_wanted, r->o.batch);
    if (r->o.is_command)
        return reads_work_queue(r) ? (uint16_t)n : r->o.batch;
    uint64_t n_in_memory = r->o.conf->intake.window_bytes / maximum(largest_bytes, 1) /
                           maximum(r->o.n_spill_queues, 1);
    return (uint16_t)minimum(n, maximum(minimum(8 * r->outcome.n_moved, n_in_memory), 1));
}

/* Whether an ack would bring a batch of about the wanted size, and no more. */
static bool suits(const struct restore *r, const struct restore_reader_view *v)
{
    return (!reads_work_queue(r) || v->n_uncopied == 0) && v->prefetch <= r->prefetch &&
           r->prefetch < 2 * v->prefetch;
}

static void yield_to_consumer(struct restore *r)
{
    r->must_yield = false;
    enter(r, WAITING);
    r->due_at = r->entered_at + (mono_t)(random_seed() % LONGEST_YIELD_MS) * MONO_MS;
}

static void await_room(struct restore *r)
{
    mono_t busy_at = mono_min(r->changed_at + STAYS_BUSY_FOR, clock_now());
    pause_in(r, WAITING, mono_max(r->moved_at, busy_at - BUSY_IDLE_FOR));
}

static void plan_batch(struct restore *r, const struct restore_reader_view *v)
{
    struct restore_room room = room_now(r);
    r->is_far = clock_now() - r->entered_at >= COUNT_FRESH_FOR;
    note_consumers(r, v);
    if (v->n_left == 0)
        r->is_finishing = true;
    else if (room.lacks_bytes)
        fail_at_bytes(r);
    else if (room.n_to_take == 0 && r->o.is_command)
        fail_when_full(r, "length limit");
    else if (!can_publish(r) && !r->o.is_command)
        fail_unanswered(r);
    r->prefetch = prefetch_for(r, minimum(room.n_to_take, v->n_left), v->largest_bytes);
    if (is_ending(r) || (v->prefetch > 0 && (r->must_yield || !suits(r, v))))
        unsubscribe(r);
    else if (r->must_yield)
        yield_to_consumer(r);
    else if (r->prefetch == 0)
        await_room(r);
    else
        enter(r, PROBING);
}

/* A refused publish would leave the rest of its batch in doubt. Returns whether the answer is there. */
static bool has_tried_way_back(struct restore *r)
{
    struct loss refusal;
    if (r->way_back == NULL)
        return true;
    if (!canary_is_clear(r->way_back, text_of(r->o.way_back), text_of(r->o.conf->intake.queue)))
        return false;
    if (canary_take_refusal(r->way_back, &refusal))
        restore_reader_close_way_back(r->reader);
    canary_free(r->way_back);
    r->way_back = NULL;
    return true;
}

/* A command waits for a short alarm to end. */
static void probe(struct restore *r, const struct restore_reader_view *v)
{
    struct loss refusal;
    struct text exchange = text_of(r->o.onward != NULL ? r->o.onward : "");
    bool is_clear =
        has_tried_way_back(r) && canary_is_clear(r->canary, exchange, text_of(target_of(r)));
    if (is_clear && canary_take_refusal(r->canary, &refusal))
        fail(r, ERR_REFUSED, refusal.text);
    else if (!is_clear && (clock_now() >= r->due_at || (!can_publish(r) && !r->o.is_command)))
        fail_unanswered(r);
    if (is_ending(r)) {
        unsubscribe(r);
    } else if (is_clear && v->prefetch > 0) {
        restore_reader_acknowledge(r->reader);
        if (r->is_far) /* the answer comes with the jobs, which saves the recount */
            count_intake(r);
        enter(r, TAKING);
    } else if (is_clear) {
        restore_reader_subscribe(r->reader, r->prefetch);
        r->fresh_until = 0; /* another mover may have used the room */
        enter(r, TAKING);
    }
}

/* A worker that has just come may have taken the jobs that the mover waits for. */
static void look_for_consumers(struct restore *r)
{
    if (clock_now() - mono_max(r->entered_at, r->asked_at) < WATCH_EVERY)
        return;
    r->asked_at = clock_now();
    r->due_at = r->asked_at + r->o.conf->amqp.confirm_timeout;
    restore_reader_count(r->reader);
}

static void take_batch(struct restore *r, const struct restore_reader_view *v)
{
    mono_t silent_for = clock_now() - mono_max(r->entered_at, v->heard_at);
    note_consumers(r, v);
    if (has_failed(r) || r->must_yield) {
        unsubscribe(r);
        return;
    }
    /* A replica could take a mover that stays on an empty queue for a worker. */
    bool hurries = r->is_finishing || (v->was_empty && !r->o.is_command);
    if (v->awaits_jobs && silent_for < (hurries ? SILENCE_FOR / 10 : SILENCE_FOR)) {
        look_for_consumers(r);
        return;
    }
    restore_reader_expect_no_more(r->reader);
    r->outcome.met_unmovable = v->met_unmovable;
    r->is_finishing = r->is_finishing || v->met_unmovable || v->n_uncopied == 0 ||
                      (r->o.is_wake && v->has_enough_to_wake);
    if (clock_now() >= r->fresh_until)
        count_intake(r);
    enter(r, RECOUNTING);
}

static void publish_or_hold(struct restore *r, const struct restore_reader_view *v)
{
    bool may_hold = !r->o.is_command && reads_work_queue(r) && !is_ending(r) &&
                    clock_now() - v->heard_at < HOLDS_FOR;
    if (may_hold && room_now(r).n_fitting == 0)
        pause_in(r, HOLDING, clock_now() - BUSY_IDLE_FOR);
    else
        publish_batch(r);
}

static void settle_jobs(struct restore *r)
{
    restore_reader_acknowledge(r->reader);
    restore_reader_requeue(r->reader);
    restore_reader_count(r->reader);
    r->settled_at = clock_now();
    r->most_left = 0;
    enter(r, LEAVING);
}

static mono_t lingers_for(const struct restore *r, const struct restore_reader_view *v)
{
    bool is_consumed = v->n_left == 0 || v->n_left < r->most_left;
    return (is_ending(r) || is_consumed) && !r->o.is_command ? LAST_LINGER_FOR : LINGER_FOR;
}

/* If only the intake is silent, the jobs can still be settled. */
static bool awaits_replies(struct restore *r, const struct restore_reader_view *v)
{
    if (!v->awaits_reply && !r->awaits_count)
        return false;
    if (clock_now() < r->due_at && !(has_failed(r) && link_is_blocked(r->o.consume)))
        return true;
    fail_unanswered(r);
    r->awaits_count = false;
    if (v->awaits_reply) {
        restore_reader_acknowledge(r->reader);
        enter(r, ENDED);
    }
    return v->awaits_reply;
}

/* Enters the next phase if the current one is complete. */
static void step(struct restore *r)
{
    struct restore_reader_view v = restore_reader_view(r->reader);
    if (awaits_replies(r, &v) || awaits_confirms(r))
        return;
    switch (r->phase) {
    case WAITING:
        if (is_ending(r) || clock_now() >= r->due_at)
            count_or_end(r);
        break;
    case COUNTING: plan_batch(r, &v); break;
    case PROBING: probe(r, &v); break;
    case TAKING: take_batch(r, &v); break;
    case RECOUNTING: publish_or_hold(r, &v); break;
    case HOLDING:
        count_intake(r);
        enter(r, RECOUNTING);
        break;
    case PUBLISHING:
        if (is_ending(r))
            unsubscribe(r);
        else
            count_or_end(r);
        break;
    case CANCELLING: replace_jobs(r); break;
    case REPLACING: settle_jobs(r); break;
    case LEAVING:
        r->most_left = maximum(r->most_left, v.n_left);
        if (v.is_counted && clock_now() - r->settled_at < lingers_for(r, &v))
            pause_in(r, LINGERING, r->settled_at);
        else
            count_or_end(r);
        break;
    case LINGERING:
        restore_reader_count(r->reader);
        enter(r, LEAVING);
        break;
    case ENDED: break;
    }
}

/* ---- life cycle ---- */

static void release(struct restore *r)
{
    copier_free(r->copier, NULL);
    canary_free(r->canary);
    canary_free(r->way_back);
    restore_reader_free(r->reader);
    channel_free(r->channel);
    timer_free(r->timer);
    *r = (struct restore){.o = r->o, .outcome = r->outcome, .phase = ENDED};
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct restore *r = ctx;
    enum restore_phase before = r->phase;
    step(r);
    if (r->phase == ENDED) {
        release(r);
        r->o.on_end(r->o.ctx);
    } else if (r->phase == WAITING || r->phase == HOLDING || r->phase == LINGERING) {
        timer_in(r->timer, mono_max(r->due_at - mono_min(r->due_at, clock_now()), MONO_MS));
    } else if (r->phase != before) {
        wake(r);
    } else {
        timer_in(r->timer, WATCH_EVERY);
    }
}

int restore_start(const struct restore_options *o, struct restore **out)
{
    struct restore *r = malloc(sizeof *r);
    if (r == NULL)
        return ERR_NOMEM;
    *r = (struct restore){.o = *o,
                          .moved_at = clock_now(),
                          .gauge = {.facts = o->intake,
                                    .is_command = o->is_command,
                                    .ignores_limit = o->ignores_limit,
                                    .intake_rejects = o->intake_rejects}};
    r->o.batch = o->batch > 0 ? o->batch : RESTORE_USUAL_BATCH;
    if (o->conf->amqp.uri.n > 0)
        uri_login(o->conf->amqp.uri.v[0], r->login);
    r->timer = timer_new(link_base(o->consume), on_timer, r);
    if (r->timer != NULL)
        r->reader = restore_reader_new(&r->o, r->login, r->timer, &r->outcome.why);
    if (r->reader == NULL || canary_new(o->publish, wake, r, &r->canary) < 0 ||
        (o->way_back != NULL && canary_new(o->publish, wake, r, &r->way_back) < 0)) {
        restore_free(r);
        return ERR_NOMEM;
    }
    struct channel_options options = {.on_closed = on_closed, .ctx = r};
    struct conn *conn = link_conn(o->consume);
    check(r, conn != NULL ? channel_new(conn, &options, &r->channel) : ERR_LOST);
    wake(r);
    *out = r;
    return 0;
}

void restore_finish(struct restore *r)
{
    if (r->phase == ENDED || r->is_finishing)
        return;
    r->is_finishing = true;
    wake(r);
}

void restore_hurry(struct restore *r)
{
    if (r->phase == ENDED || r->is_hurried)
        return;
    r->is_finishing = r->is_hurried = true;
    wake(r);
}

void restore_free(struct restore *r)
{
    if (r == NULL)
        return;
    release(r);
    free(r);
}

bool restore_lacks_room(const struct restore *r)
{
    return room_now(r).n_to_take == 0;
}

struct restore_outcome restore_outcome(const struct restore *r)
{
    return r->outcome;
}
