#include "cli/ops/spill_writer.h"

#include "io/amqp/header_names.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <inttypes.h>
#include <stdlib.h>

static struct text intake_of(const struct spill_writer *w)
{
    return text_of(w->rabbit->conf->intake.queue);
}

static bool has_own_key(const struct spill_writer *w, const struct spilled *job)
{
    return job->has_address && !text_equal(message_routing_key(job->message), intake_of(w));
}

static bool has_own_route(const struct spill_writer *w, const struct spilled *job)
{
    return job->has_address && copy_changes_route(job->message, intake_of(w));
}

static bool uses_exchange(const struct spill_writer *w, const struct spilled *job)
{
    return w->exchange[0] != '\0' && has_own_route(w, job);
}

static bool has_other_user(const struct spill_writer *w, const struct spilled *job)
{
    struct props props = message_props(job->message);
    struct text user = props_text(&props, PROP_USER_ID);
    return user.p != NULL && !text_equal(user, text_of(w->login));
}

/* ---- publishing ---- */

/* x-death stays in place, because a worker without a daemon may count its retries by it. */
static int publish(struct spill_writer *w, const struct spilled *job, bool bare)
{
    const struct message *m = job->message;
    struct props props = message_props(m);
    struct copy_request request = {.history = job->history,
                                   .now_ms = clock_unix_ms(),
                                   .user = has_other_user(w, job) ? w->user : COPY_USER_KEEP,
                                   .login = text_of(w->login),
                                   .bare = bare || job->is_plain || !job->has_address,
                                   .queue_ttl_ms = w->queue_ttl_ms};
    request.history.generation = copy_next_generation(job->history.generation);
    if (request.history.received_ms == 0)
        request.history.received_ms = request.now_ms;
    buf_reset(&w->props);
    int r = props.opaque ? buf_append(&w->props, props.raw, props.n_raw)
                         : copy_props(m, &request, &w->props);
    if (r < 0)
        return err_set(&w->sender.why, r, "%s", err_name(r));
    struct publish what = {
        .exchange = text_of(uses_exchange(w, job) ? w->exchange : ""),
        .routing_key = uses_exchange(w, job) ? message_routing_key(m) : intake_of(w),
        .props = {w->props.p, w->props.n},
        .body = message_body(m),
    };
    return sender_send(&w->sender, &what, &w->results[w->n_jobs]);
}

static bool send_job(struct spill_writer *w, struct spilled *job)
{
    int r = publish(w, job, false);
    if (r == PUBLISHER_TOO_BIG)
        r = publish(w, job, true);
    if (r == PUBLISHER_DOWN)
        err_set(&w->sender.why, ERR_LOST, "the channel to RabbitMQ was closed");
    if (r == 0)
        w->jobs[w->n_jobs++] = job;
    return r == 0;
}

/* A return is matched by the job's body, so it may have been counted for an equal job. After one, no confirm of the
 * batch is trusted. */
bool spill_writer_flush(struct spill_writer *w)
{
    bool was_returned = false, all = true;
    sender_wait(&w->sender);
    for (size_t i = 0; i < w->n_jobs; i++) {
        was_returned = was_returned || w->results[i] == SENT_RETURNED;
        w->was_nacked = w->was_nacked || w->results[i] == SENT_NACKED;
    }
    for (size_t i = 0; i < w->n_jobs; i++) {
        struct spilled *job = w->jobs[i];
        job->is_moved = w->results[i] == SENT_CONFIRMED && !was_returned;
        all = all && job->is_moved;
        w->n_moved += job->is_moved;
        w->n_misrouted += job->is_moved && has_own_key(w, job) && !uses_exchange(w, job);
        w->n_other_user += job->is_moved && has_other_user(w, job) && w->user != COPY_USER_KEEP;
    }
    w->n_jobs = 0;
    return all;
}

/* ---- the first jobs ---- */

/* As the daemon's copier does. If that is refused, an administrator may have made the exchange. */
static void declare_exchange(struct spill_writer *w)
{
    amqp_exchange_declare_t declare = {.exchange = lib_bytes(text_of(w->exchange)),
                                       .type = lib_bytes(text_of("fanout")),
                                       .durable = true,
                                       .auto_delete = true};
    amqp_queue_bind_t bind = {.queue = lib_bytes(intake_of(w)), .exchange = declare.exchange};
    if (w->rabbit->conf->amqp.topology == CONF_TOPOLOGY_DECLARE &&
        rabbit_call(w->rabbit, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL) &&
        !rabbit_call(w->rabbit, AMQP_QUEUE_BIND_METHOD, &bind, NULL, NULL))
        fprintf(stderr, "harbinger: %s\n", w->rabbit->why.msg);
}

/* Chooses the next way after a job that travelled alone has failed. Returns false if there is none. */
static bool give_way(struct spill_writer *w, const struct spilled *job)
{
    uint16_t code = w->sender.refused_with;
    if (code == AMQP_PRECONDITION_FAILED && has_other_user(w, job) && w->user != COPY_USER_DROP)
        w->user = w->user == COPY_USER_KEEP ? COPY_USER_VOUCH : COPY_USER_DROP;
    else if (uses_exchange(w, job) && !w->exchange_works &&
             (code == AMQP_ACCESS_REFUSED || code == AMQP_NOT_FOUND ||
              w->results[0] == SENT_RETURNED))
        w->exchange[0] = '\0';
    else
        return false;
    sender_close(&w->sender);
    return sender_open(&w->sender, w->rabbit, w->batch);
}

bool spill_writer_put(struct spill_writer *w, struct spilled *job)
{
    bool tries_exchange = uses_exchange(w, job) && !w->exchange_works;
    if (!tries_exchange && (w->user_works || !has_other_user(w, job)))
        return send_job(w, job);
    if (!spill_writer_flush(w))
        return false;
    if (tries_exchange)
        declare_exchange(w);
    do {
        if (!send_job(w, job))
            return false;
    } while (!spill_writer_flush(w) && give_way(w, job));
    w->exchange_works = w->exchange_works || uses_exchange(w, job);
    w->user_works = w->user_works || has_other_user(w, job);
    return job->is_moved;
}

/* ---- life cycle ---- */

/* RabbitMQ returns this message only if the user may publish and there is no alarm. */
static bool probe(struct spill_writer *w)
{
    char nowhere[48];
    snprintf(nowhere, sizeof nowhere, "harbinger.probe.%016" PRIx64, random_seed());
    struct publish what = {
        .routing_key = text_of(nowhere), .props = {"\0\0", 2}, .body = text_of("probe")};
    if (sender_send(&w->sender, &what, &w->results[0]) == 0)
        sender_wait(&w->sender);
    return w->results[0] == SENT_RETURNED;
}

bool spill_writer_open(struct spill_writer *w)
{
    w->jobs = calloc(w->batch, sizeof(struct spilled *));
    w->results = calloc(w->batch, sizeof *w->results);
    if (w->jobs == NULL || w->results == NULL) {
        err_set(&w->sender.why, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
        return false;
    }
    (void)copies_exchange_name(intake_of(w).p, w->exchange, sizeof w->exchange);
    return sender_open(&w->sender, w->rabbit, w->batch) && probe(w);
}

void spill_writer_close(struct spill_writer *w)
{
    sender_close(&w->sender);
    buf_fini(&w->props);
    free(w->jobs);
    free(w->results);
}
