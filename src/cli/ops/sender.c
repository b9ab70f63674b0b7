#include "cli/ops/sender.h"

#include "io/amqp/canary.h"
#include "io/os/random.h"

static void answered(struct sender *s, enum sent *result, enum sent how)
{
    *result = how;
    s->idle = --s->n_pending == 0;
}

static void on_confirmed(void *ctx, void *cookie)
{
    answered(ctx, cookie, SENT_CONFIRMED);
}

static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct sender *s = ctx;
    err_set(&s->why, ERR_REFUSED, "the queue does not exist");
    answered(s, cookie, SENT_RETURNED);
}

static void on_nacked(void *ctx, void *cookie)
{
    struct sender *s = ctx;
    err_set(&s->why, ERR_REFUSED, "the queue is full, or has failed");
    answered(s, cookie, SENT_NACKED);
}

static void on_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct sender *s = ctx;
    err_set(&s->why, ERR_REFUSED, "%s", why->text[0] != '\0' ? why->text : loss_name(why->kind));
    answered(s, cookie, SENT_FAILED);
}

static void on_up(void *ctx)
{
    struct sender *s = ctx;
    s->up = true;
}

/* Runs the loop until *done, for at most amqp.confirm_timeout. */
static bool sender_await(struct rabbit *r, const bool *done, struct err *why)
{
    if (rabbit_run(r, done, r->conf->amqp.confirm_timeout))
        return true;
    *why = r->why;
    if (link_is_blocked(r->link))
        err_set(why, ERR_TIMEOUT, "RabbitMQ blocks publishers (memory or disk alarm)");
    return false;
}

static void on_canary(void *ctx)
{
    bool *has_news = ctx;
    *has_news = true;
}

bool sender_can_publish(struct rabbit *r, const char *queue, struct err *why)
{
    struct canary *canary = NULL;
    struct loss refusal;
    bool has_news = false;
    bool can = canary_new(r->link, on_canary, &has_news, &canary) == 0;
    if (!can)
        err_plain(why, ERR_NOMEM);
    while (can && !canary_is_clear(canary, text_of(""), text_of(queue))) {
        has_news = false;
        can = sender_await(r, &has_news, why);
    }
    if (can && canary_take_refusal(canary, &refusal)) {
        err_set(why, ERR_REFUSED, "%s", refusal.text);
        can = false;
    }
    canary_free(canary);
    return can;
}

bool sender_open(struct sender *s, struct rabbit *r, uint32_t window)
{
    *s = (struct sender){.rabbit = r, .idle = true};
    struct publisher_options o = {
        .name = "cli",
        .window_messages = window,
        .window_bytes = UINT64_MAX,
        /* Longer than sender_wait, for the publisher's own timeout ends the connection. */
        .confirm_timeout_for = 2 * r->conf->amqp.confirm_timeout,
        .seed = random_seed(),
        .on_confirmed = on_confirmed,
        .on_returned = on_returned,
        .on_nacked = on_nacked,
        .on_lost = on_lost,
        .on_up = on_up,
        .ctx = s,
    };
    int code = publisher_new(r->link, &o, &s->publisher);
    if (code < 0)
        err_plain(&s->why, code);
    else
        sender_await(r, &s->up, &s->why);
    return s->up;
}

void sender_close(struct sender *s)
{
    publisher_free(s->publisher);
    s->publisher = NULL;
}

int sender_send(struct sender *s, const struct publish *what, enum sent *result)
{
    struct publish with_cookie = *what;
    with_cookie.cookie = result;
    *result = SENT_FAILED;
    int r = publisher_publish(s->publisher, &with_cookie);
    if (r == 0) {
        s->n_pending++;
        s->idle = false;
    } else if (r == PUBLISHER_TOO_BIG) {
        err_set(&s->why, ERR_REFUSED, "the headers do not fit into a frame of amqp.frame_max");
    } else if (r < 0) {
        err_plain(&s->why, r);
    }
    return r;
}

void sender_wait(struct sender *s)
{
    sender_await(s->rabbit, &s->idle, &s->why);
}
