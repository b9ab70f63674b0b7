#include "core/window/stall.h"

#include "core/window/sizes.h"

#define STEP          (80 * MONO_MS) /* the shortest silence that widens a window */
#define MOST_PATIENCE (60 * MONO_S)

/* Factors of the window per step. It grows fast if the worker is new, or is known to need many jobs. */
enum { SLOW_GROWTH = 2, FAST_GROWTH = 4 };

/* The lifetime of a floor, in multiples of its size. */
enum { FIRST_FLOOR_ROUNDS = 4, FLOOR_GROWTH = 8, MOST_FLOOR_ROUNDS = 4096 };

/* A stall can repeat the previous one for this many multiples of that one's size, plus a few acks. */
enum { REPEAT_ROUNDS = 2, REPEAT_ACKS = 64 };

/* Whether a stall that began now would look like the previous one. */
static bool would_repeat(const struct stall *s, const struct concurrency *c)
{
    return c->n_settled < s->repeats_until && c->n_unacked <= s->last_size * 3 / 4;
}

/* How long the worker may be silent. Before its first ack, it may have any number of idle handlers. */
static mono_t patience(const struct stall *s, const struct concurrency *c)
{
    if (c->n_settled == 0)
        return STEP;
    /* The waits for earlier batches count as long jobs, so a worker that has needed a floor is judged by the mean. */
    if (s->floor > 0 && would_repeat(s, c))
        return STEP + mono_min(2 * c->mean_cost, MOST_PATIENCE);
    /* A batch that waited through a lull looks like a very long job, so the wait has a limit. */
    return STEP + mono_min(2 * concurrency_longest_running(c), MOST_PATIENCE);
}

bool stall_is_due(struct stall *s, const struct concurrency *c, mono_t now)
{
    if (now - s->progress_at < STEP || now < s->widen_at)
        return false;
    if (s->size == 0)
        s->widen_at = s->progress_at + patience(s, c);
    return now >= s->widen_at;
}

void stall_widen(struct stall *s, const struct concurrency *c, mono_t now)
{
    if (s->size == 0) {
        s->repeats = would_repeat(s, c);
        s->n_steps = 0;
    }
    bool is_fast = c->n_settled == 0 || s->repeats;
    s->size = times(c->n_unacked, is_fast && s->n_steps > 0 ? FAST_GROWTH : SLOW_GROWTH);
    s->n_steps++;
    if (s->repeats)
        s->size = larger(s->size, s->floor);
    s->widen_at = now + (is_fast ? STEP : patience(s, c) / 2);
}

/* A job that runs unusually long ends its stall at any window. A worker that needs a batch stalls again before it
 * has finished a job in a narrow window, and at about the same window. Any other stall leaves a live floor alone. */
uint32_t stall_end(struct stall *s, const struct concurrency *c, mono_t now)
{
    s->progress_at = now;
    s->widen_at = 0;
    if (s->size == 0)
        return 0;
    uint32_t n = c->n_unacked;
    uint32_t expected = s->floor > 0 ? smaller(s->floor, s->last_size) : s->last_size;
    bool repeated = s->repeats && n >= expected / 2;
    if (repeated) {
        s->floor_rounds = s->floor == 0
                              ? FIRST_FLOOR_ROUNDS
                              : smaller(FLOOR_GROWTH * s->floor_rounds, MOST_FLOOR_ROUNDS);
        s->floor_until = c->n_settled + (uint64_t)s->floor_rounds * n;
    }
    s->floor = repeated ? n : stall_floor(s, c);
    s->repeats_until =
        (s->floor > 0 ? s->floor_until : c->n_settled) + REPEAT_ROUNDS * (uint64_t)n + REPEAT_ACKS;
    s->last_size = n;
    s->ended_at = now;
    s->size = 0;
    return n;
}

/* A worker that finishes a job in a narrow window does not need a batch. */
void stall_acked(struct stall *s, const struct concurrency *c, const struct flight *job)
{
    if (job->sent_at > s->ended_at && job->ahead <= c->slots && c->n_settled >= s->floor_until &&
        (c->n_unacked == 1 || c->n_unacked < s->last_size / 2))
        s->repeats_until = 0;
}

uint32_t stall_floor(const struct stall *s, const struct concurrency *c)
{
    return c->n_settled < s->floor_until ? s->floor : 0;
}

void stall_raise_floor(struct stall *s, const struct concurrency *c, uint32_t size, uint64_t until)
{
    s->floor = larger(stall_floor(s, c), size);
    s->floor_until = until;
}
