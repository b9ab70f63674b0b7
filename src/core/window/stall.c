#include "core/window/stall.h"

#include "core/window/sizes.h"

#define STEP          (80 * MONO_MS) /* the shortest silence that widens a window */
#define MOST_PATIENCE (60 * MONO_S)

/* Factors of the window per step. It grows fast if the worker is new, or is known to need many jobs. */
enum { SLOW_GROWTH = 2, FAST_GROWTH = 4 };

/* The lifetime of a floor, in multiples of its size. */
enum { FIRST_FLOOR_ROUNDS = 4, FLOOR_GROWTH = 8, MOST_FLOOR_ROUNDS = 4096 };

/* A floor also lasts this many times as long as the silence that set it, up to a limit. */
enum { FLOOR_SILENCES = 50 };
#define MOST_FLOOR_TIME (600 * MONO_S)

/* A stall can repeat the previous one for this many multiples of that one's size, plus enough acks for a wide probe
 * to shrink and a baseline to follow. */
enum { REPEAT_ROUNDS = 2, REPEAT_ACKS = 512 };

/* An event loop ends its stalls at a smaller window than this. */
enum { LARGE_BATCH = 64 };

/* Whether a stall that began now would look like the previous one. */
static bool would_repeat(const struct stall *s, const struct concurrency *c)
{
    return c->n_settled < s->repeats_until && c->n_unacked <= s->last_size * 3 / 4;
}

static bool seems_to_need_a_batch(const struct stall *s, const struct concurrency *c)
{
    return would_repeat(s, c) &&
           (s->floor > 0 || (concurrency_clumps(c) && s->last_size > LARGE_BATCH));
}

/* How long the worker may be silent. Before its first ack, it may have any number of idle handlers. */
static mono_t patience(const struct stall *s, const struct concurrency *c)
{
    if (c->n_settled == 0)
        return STEP;
    /* The waits for earlier batches count as long jobs, so such a worker is judged by the mean. */
    mono_t explained = seems_to_need_a_batch(s, c) ? c->mean_cost : concurrency_longest_running(c);
    /* A batch that waited through a lull looks like a very long job, so the wait has a limit. */
    return STEP + mono_min(2 * explained, MOST_PATIENCE);
}

bool stall_is_due(struct stall *s, const struct concurrency *c, mono_t now)
{
    if (now - s->progress_at < STEP || now < s->widen_at)
        return false;
    if (s->size == 0)
        s->widen_at = s->progress_at + patience(s, c);
    return now >= s->widen_at;
}

static void begin(struct stall *s, const struct concurrency *c)
{
    s->repeats = would_repeat(s, c);
    s->n_steps = 0;
    bool continues = c->n_settled < s->repeats_until && (s->repeats || s->floor > 0);
    s->narrow = continues ? smaller(s->narrow, c->n_unacked) : c->n_unacked;
}

void stall_widen(struct stall *s, const struct concurrency *c, mono_t now)
{
    if (s->size == 0)
        begin(s, c);
    bool is_fast = c->n_settled == 0 || s->repeats;
    s->size = times(c->n_unacked, is_fast && s->n_steps > 0 ? FAST_GROWTH : SLOW_GROWTH);
    s->n_steps++;
    if (s->repeats)
        s->size = larger(s->size, s->floor);
    s->widen_at = now + (is_fast ? STEP : patience(s, c) / 2);
}

/* The floor is twice the window that ended the stall, so that one batch can gather while another one runs. */
static void set_floor(struct stall *s, const struct concurrency *c, mono_t silence, mono_t now)
{
    s->floor_rounds = s->floor == 0 ? FIRST_FLOOR_ROUNDS
                                    : smaller(FLOOR_GROWTH * s->floor_rounds, MOST_FLOOR_ROUNDS);
    s->floor = times(c->n_unacked, 2);
    s->floor_until = c->n_settled + (uint64_t)s->floor_rounds * c->n_unacked;
    s->floor_held_until =
        now + FLOOR_SILENCES * mono_min(silence, MOST_FLOOR_TIME / FLOOR_SILENCES);
}

/* Until its time is over, the floor outlasts the job that is being settled. */
static void hold_floor(struct stall *s, const struct concurrency *c, mono_t now)
{
    uint64_t until = c->n_settled + 2;
    if (now >= s->floor_held_until || s->floor_until >= until)
        return;
    s->repeats_until += until - s->floor_until;
    s->floor_until = until;
}

/* A job that runs unusually long ends its stall at any window. A worker that needs a batch stalls again before it
 * has finished a job in a narrow window, and at about the same window. Any other stall leaves a live floor alone. */
uint32_t stall_end(struct stall *s, const struct concurrency *c, mono_t now)
{
    uint32_t n = c->n_unacked;
    mono_t silence = now - s->progress_at;
    hold_floor(s, c, now);
    s->progress_at = now;
    s->widen_at = 0;
    if (s->size > 0 || n > s->narrow)
        s->wide_at = now;
    if (s->size == 0)
        return 0;
    uint32_t expected = s->floor > 0 ? smaller(s->floor, s->last_size) : s->last_size;
    if (s->repeats && n >= expected / 2)
        set_floor(s, c, silence, now);
    else
        s->floor = stall_floor(s, c);
    s->repeats_until =
        (s->floor > 0 ? s->floor_until : c->n_settled) + REPEAT_ROUNDS * (uint64_t)n + REPEAT_ACKS;
    s->last_size = n;
    s->size = 0;
    return n;
}

/* A worker that needs a batch acks a job only after a whole batch has been unacked beside it. So a job disproves the
 * need if, from its delivery to its ack, no more jobs were unacked than at the start of the stall. */
void stall_acked(struct stall *s, const struct concurrency *c, const struct flight *job)
{
    if (job->sent_at > s->wide_at && c->n_settled >= s->floor_until) {
        s->repeats_until = 0;
        s->floor = 0;
    }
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
