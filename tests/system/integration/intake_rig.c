#include "intake_rig.h"

#include "base/num.h"
#include "same_order.h"

/* ---- the backend ---- */

static int submit(struct backend *b, struct delivery *h, const struct job *job, mono_t now)
{
    struct end *e = CONTAINER_OF(b, struct end, backend);
    ck_assert_int_lt(e->n_got, MOST);
    h->cookie = &e->got[e->n_got];
    e->got[e->n_got++] = h;
    return 0;
}

static int index_of(const struct end *e, const struct delivery *h)
{
    return (int)((struct delivery **)h->cookie - e->got);
}

static bool waits(struct backend *b, const struct delivery *h)
{
    const struct end *e = CONTAINER_OF(b, struct end, backend);
    return !e->begun[index_of(e, h)];
}

static bool withdraw(struct backend *b, struct delivery *h)
{
    struct end *e = CONTAINER_OF(b, struct end, backend);
    if (!waits(b, h))
        return false;
    e->got[index_of(e, h)] = NULL;
    e->n_withdrawn++;
    return true;
}

static void hold(struct backend *b, struct delivery *h)
{
    struct end *e = CONTAINER_OF(b, struct end, backend);
    ck_assert(waits(b, h));
    e->suspended[index_of(e, h)] = true;
}

static void release(struct backend *b, struct delivery *h)
{
    struct end *e = CONTAINER_OF(b, struct end, backend);
    ck_assert(e->suspended[index_of(e, h)]);
    e->suspended[index_of(e, h)] = false;
}

void limit(struct end *e, uint32_t messages)
{
    intake_steer(e->intake, &(struct intake_order){.limit = messages});
}

bool is_from_4_3(const struct end *e)
{
    return server_version_at_least(link_server_version(e->link), 4, 3);
}

void renew_after(struct end *e, mono_t age)
{
    intake_set_queue(e->intake,
                     &(struct intake_queue){.ignores_nacks = is_from_4_3(e), .renew_after = age});
}

void settle(struct end *e, int number)
{
    struct delivery *h = e->got[number];
    ck_assert_ptr_nonnull(h);
    e->got[number] = NULL;
    delivery_end(h, END_DONE);
}

void settle_all(struct end *e)
{
    for (int i = 0; i < e->n_got; i++)
        if (e->got[i] != NULL)
            settle(e, i);
}

static void on_idle(void *ctx)
{
    ((struct end *)ctx)->n_idle++;
}

static void on_change(void *ctx)
{
    struct end *e = ctx;
    repeat_order_soon(e->link, &e->intake);
}

struct backend *backend_of(struct end *e)
{
    static const struct backend_ops ops = {.keeps_deliveries = true,
                                           .submit = submit,
                                           .is_waiting = waits,
                                           .withdraw = withdraw,
                                           .suspend = hold,
                                           .resume = release};
    if (e->backend.ops == NULL)
        backend_init(&e->backend, &ops);
    return &e->backend;
}

const struct intake_stats *stats(const struct end *e)
{
    return intake_stats(e->intake);
}

void start(struct rig *r, struct end *e, const char *queue, unsigned channels, uint16_t window)
{
    struct intake_options o = {
        .queue = queue,
        .channels = channels,
        .window = window,
        .window_bytes = 1 << 20,
        .backend = backend_of(e),
        .on_change = on_change,
        .on_idle = on_idle,
        .ctx = e,
    };
    e->link = live_link(&r->live, "consume");
    ck_assert_int_eq(intake_new(e->link, &o, &e->intake), 0);
    LIVE_UNTIL(&r->live, intake_view(e->intake).is_up);
}

static void stop(struct end *e)
{
    for (int i = 0; e->intake != NULL && i < e->n_got; i++)
        if (e->got[i] != NULL)
            delivery_end(e->got[i], END_ABANDONED);
    intake_free(e->intake);
    link_free(e->link);
    *e = (struct end){.n_got = 0};
}

/* ---- life ---- */

struct rig *rig_new(const char *queue, const char *type)
{
    struct rig *r = calloc(1, sizeof *r);
    struct topology_arg arg = {.name = "x-queue-type", .text = type};
    struct topology_object o = {
        .kind = TOPOLOGY_QUEUE, .name = queue, .args = &arg, .n_args = type != NULL};
    live_init(&r->live);
    live_ask(&r->live, &o);
    return r;
}

void expect_empty(struct rig *r, const char *queue)
{
    live_run_for(&r->live, 200); /* the last acks go out */
    for (int i = 0; i < 2; i++)
        stop(&r->end[i]);
    start(r, &r->end[0], queue, 1, 100);
    live_run_for(&r->live, 500);
    ck_assert_int_eq(r->end[0].n_got, 0);
    stop(&r->end[0]);
}

void rig_free(struct rig *r)
{
    for (int i = 0; i < 2; i++)
        stop(&r->end[i]);
    live_fini(&r->live);
    free(r);
}

int number_of(const struct delivery *h)
{
    const struct text body = message_body(&h->message);
    uint64_t n;
    ck_assert_int_eq(num_parse_u64(body.p, body.n, &n), 0);
    return (int)n;
}
