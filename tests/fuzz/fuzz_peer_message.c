/*
 * Exercises src/core/replica on what other replicas send.
 *
 * A peer message that is refused is not visited at all. One that is accepted is written again without a change
 * in meaning, its samples and its summary leave the predictor sound, and its load gives a share within the
 * limits.
 */
#include "core/predict/snapshot.h"
#include "core/replica/peer_message.h"
#include "fuzz/target.h"

#include <stdlib.h>

struct world {
    struct pipeline *pipeline;
    struct buf copy;
    struct share share;
    mono_t now;
};

static void must(int yes)
{
    if (!yes)
        abort();
}

static bool on_head(void *ctx, const struct peer_message_head *h)
{
    struct world *w = ctx;
    must(peer_message_put_head(&w->copy, h) == 0);
    return true;
}

static void on_queue(void *ctx, const struct peer_message_queue *q)
{
    struct world *w = ctx;
    struct share_view view = {
        .own = {.slots = 2, .held = 500, .waiting = 498, .done = 8, .busy_s = 4},
        .limit = 2000,
        .others = &q->load,
        .n_others = 1,
    };
    must(peer_message_put_queue(&w->copy, q) == 0);
    must(share_decide(&w->share, &view, w->now += MONO_S) <= view.own.waiting);
    must(w->share.cap == 0 || (w->share.cap >= view.own.slots && w->share.cap < view.limit));
}

static void on_sample(void *ctx, const struct shared_sample *s)
{
    struct world *w = ctx;
    must(peer_message_put_sample(&w->copy, s) == 0);
    (void)pipeline_learn_shared(w->pipeline, s, w->now);
}

static void on_summary(void *ctx, const struct peer_message_summary *s)
{
    struct world *w = ctx;
    struct snapshot_loaded loaded;
    struct err err = {0};
    must(peer_message_put_summary(&w->copy, s) == 0);
    must(snapshot_decode(pipeline_predictor(w->pipeline), "", w->now, s->snapshot.p, s->snapshot.n,
                         &loaded, &err) <= 0);
}

static void on_sidecar(void *ctx, struct forward_announcement a)
{
    struct world *w = ctx;
    must(peer_message_put_sidecar(&w->copy, a) == 0);
}

static void on_worker(void *ctx, struct text status)
{
    struct world *w = ctx;
    must(peer_message_put_worker(&w->copy, status) == 0);
}

static void on_demand(void *ctx, const struct demand *d)
{
    struct world *w = ctx;
    must(peer_message_put_demand(&w->copy, d) == 0);
    must(demand_wanted_slots(*d) >= d->running);
}

static int take(struct text bytes, struct buf *copy)
{
    struct pipeline_options o = {.rules = {.max_duration_ms = 1e9}, .remembered_ids = 16};
    hb_predictor_options_init(&o.predictor);
    o.predictor.max_keys = 4;
    struct world w = {.pipeline = pipeline_new(&o, NULL)};
    must(w.pipeline != NULL);
    int r = peer_message_read(bytes, &(struct peer_message_visitor){
                                         on_head, on_queue, on_sample, on_summary, &w, on_demand,
                                         .sidecar = on_sidecar, .worker = on_worker});
    must(hb_predictor_check(pipeline_predictor(w.pipeline)) == NULL);
    pipeline_free(w.pipeline);
    *copy = w.copy;
    return r;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf first, second = {0};
    if (take((struct text){(const char *)data, size}, &first) < 0) {
        must(first.n == 0);
        return 0;
    }
    must(take((struct text){first.p, first.n}, &second) == 0);
    must(text_equal((struct text){first.p, first.n}, (struct text){second.p, second.n}));
    buf_fini(&first);
    buf_fini(&second);
    return 0;
}
