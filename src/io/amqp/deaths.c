#include "io/amqp/deaths.h"

#include "base/err.h"
#include "base/num.h"
#include "io/amqp/header_names.h"
#include "io/amqp/short_names.h"
#include "io/amqp/ttl.h"
#include "io/amqp/wire.h"

#include <assert.h>

/* Far above any real count. It is exact as a double. */
#define MAX_COUNT UINT64_C(1000000000000000)

#define ORIGINAL_EXPIRATION "original-expiration"

#define TEXT(literal) (literal), sizeof(literal) - 1

const struct text deaths_headers[] = {
    {TEXT(X_DEATH)},
    {TEXT("x-first-death-exchange")},
    {TEXT("x-first-death-queue")},
    {TEXT("x-first-death-reason")},
    {TEXT("x-last-death-exchange")},
    {TEXT("x-last-death-queue")},
    {TEXT("x-last-death-reason")},
};

/* One entry of x-death. RabbitMQ keeps one for each pair of queue and reason. */
struct death {
    struct text table, queue, reason, exchange;
    struct text
        expiration; /* what dead-lettering has removed from the job; absent if it had none */
    uint64_t count;
    bool marked;
};

struct death_history {
    struct death v[DEATHS_MAX]; /* the latest first */
    size_t n;
};

static bool is_expiration(const struct header *field)
{
    return text_is(field->name, ORIGINAL_EXPIRATION) && field->type == 'S';
}

static bool read_death(struct text table, struct death *out)
{
    struct header h;
    double count = -1;
    size_t at = 0;
    int r;
    *out = (struct death){.table = table};
    while ((r = header_next(table, true, &at, &h)) == 0) {
        if (text_is(h.name, "queue") && h.type == 'S')
            out->queue = h.value;
        else if (text_is(h.name, "reason") && h.type == 'S')
            out->reason = h.value;
        else if (text_is(h.name, "exchange") && h.type == 'S')
            out->exchange = h.value;
        else if (is_expiration(&h))
            out->expiration = h.value;
        else if (text_is(h.name, DEATHS_MARK))
            out->marked = true;
        else if (text_is(h.name, "count") && !header_number(&h, &count))
            return false;
    }
    if (r != HEADER_END || out->queue.p == NULL || out->reason.p == NULL || !(count >= 0))
        return false;
    out->count = count < (double)MAX_COUNT ? (uint64_t)count : MAX_COUNT;
    return true;
}

/* Returns false if the header is absent, empty or unusable. */
static bool read_history(const struct props *props, const char *name, struct death_history *out)
{
    struct header array, entry;
    size_t at = 0;
    int r;
    out->n = 0;
    if (!props_header(props, text_of(name), &array) || array.type != 'A')
        return false;
    while ((r = header_next(array.value, false, &at, &entry)) == 0)
        if (out->n == DEATHS_MAX || entry.type != 'F' ||
            !read_death(entry.value, &out->v[out->n++]))
            return false;
    return r == HEADER_END && out->n > 0;
}

/* As in RabbitMQ, an entry keeps the time and the address of its first death. */
static void add_earlier(struct death_history *h, const struct death *earlier)
{
    for (struct death *d = h->v; d < h->v + h->n; d++) {
        if (text_equal(d->queue, earlier->queue) && text_equal(d->reason, earlier->reason)) {
            d->table = earlier->table;
            d->expiration = earlier->expiration;
            d->count += earlier->count;
            return;
        }
    }
    if (h->n < DEATHS_MAX)
        h->v[h->n++] = *earlier;
}

static int write_text_field(const char *name, struct text value, struct buf *out)
{
    char start[5] = {'S'};
    wire_put32(start + 1, (uint32_t)value.n);
    int r = props_put_short_text(out, text_of(name));
    if (r == 0)
        r = buf_append(out, start, sizeof start);
    return r == 0 ? buf_append(out, value.p, value.n) : r;
}

static int write_fields(const struct death *d, bool mark, struct buf *out)
{
    static const char mark_field[] = "\x13" DEATHS_MARK "t\1";
    static_assert(sizeof DEATHS_MARK - 1 == 0x13, "the length in front of the name");
    char count_field[7 + 8] = "\5countl";
    struct header h;
    wire_put64(count_field + 7, minimum(d->count, MAX_COUNT));
    int r = buf_append(out, count_field, sizeof count_field);
    if (r == 0)
        r = write_text_field("queue", d->queue, out);
    if (r == 0)
        r = write_text_field("reason", d->reason, out);
    if (r == 0 && d->expiration.p != NULL)
        r = write_text_field(ORIGINAL_EXPIRATION, d->expiration, out);
    for (size_t at = 0, from = 0; r == 0 && header_next(d->table, true, &at, &h) == 0; from = at)
        if (!text_is(h.name, "count") && !text_is(h.name, "queue") && !text_is(h.name, "reason") &&
            !text_is(h.name, DEATHS_MARK) && !is_expiration(&h))
            r = buf_append(out, d->table.p + from, at - from);
    return r == 0 && mark ? buf_append(out, mark_field, sizeof mark_field - 1) : r;
}

static int write_death(const struct death *d, bool mark, struct buf *out)
{
    size_t start = out->n;
    int r = buf_append(out, "F\0\0\0\0", 5);
    if (r == 0)
        r = write_fields(d, mark, out);
    if (r == 0)
        wire_put32(out->p + start + 1, (uint32_t)(out->n - start - 5));
    return r;
}

static void add_history(struct death_history *h, const struct death_history *earlier)
{
    for (size_t i = 0; i < earlier->n; i++)
        add_earlier(h, &earlier->v[i]);
}

static int write_history(const struct death_history *h, bool marks_first, struct buf *out)
{
    int r = 0;
    for (size_t i = 0; r == 0 && i < h->n; i++)
        r = write_death(&h->v[i], marks_first && i == 0, out);
    return r;
}

static bool read_whole_history(const struct props *props, struct death_history *out)
{
    struct death_history carried;
    if (!read_history(props, X_DEATH, out))
        return false;
    if (!out->v[0].marked && read_history(props, X_HARBINGER_DEATHS, &carried))
        add_history(out, &carried);
    return true;
}

static bool is_rejection(const struct death *d)
{
    return text_is(d->reason, "rejected");
}

bool deaths_is_by_limit(struct text reason)
{
    return text_is(reason, "delivery_limit") || text_is(reason, "maxlen");
}

/* A job that has returned to the intake has died twice. For these reasons, the intake's entry is the right one. */
static bool is_repeated_by_intake(const struct death *d)
{
    return is_rejection(d) || deaths_is_by_limit(d->reason);
}

/* The intake has counted the other deaths in the work queue as rejections. */
static uint64_t count_false_rejections(const struct death_history *h, const struct deaths_view *v)
{
    uint64_t n = 0;
    for (const struct death *d = h->v; d < h->v + h->n; d++)
        if (names_a_work_queue(d->queue, v->work_queue) && !is_repeated_by_intake(d))
            n += d->count;
    return n;
}

/* Returns whether `out` differs from `h`. */
static bool undo_detours(const struct death_history *h, const struct deaths_view *v,
                         struct death_history *out)
{
    bool differs = false;
    out->n = 0;
    for (size_t i = 0; i < h->n; i++) {
        struct death d = h->v[i];
        if (v->is_continued && text_begins_with(d.queue, BACK_RELAY_PREFIX)) {
            differs = true;
            continue;
        }
        if (is_back_exchange(d.queue)) {
            differs = true;
            d.queue = v->intake;
            d.reason = text_of("rejected");
        }
        add_earlier(out, &d);
    }
    return differs;
}

/* Returns whether `out` differs from `h`.
 *
 * RabbitMQ 3 drops a dead letter on its way to a queue in which it has died before, unless it was rejected there or since. On that
 * version the way back therefore needs all other deaths under the work queue's name. */
static bool credit_intake(const struct props *props, const struct death_history *h,
                          const struct deaths_view *v, struct death_history *out)
{
    bool avoids_cycle = v->sends_back && v->is_continued, differs = false;
    uint64_t n_false = v->sends_back && !avoids_cycle ? count_false_rejections(h, v) : 0;
    out->n = 0;
    for (size_t i = 0; i < h->n; i++) {
        struct death d = h->v[i];
        bool of_work = names_a_work_queue(d.queue, v->work_queue),
             of_intake = text_equal(d.queue, v->intake);
        if (of_work || of_intake)
            d.queue = avoids_cycle && !is_rejection(&d) ? v->work_queue : v->intake;
        if (of_work)
            d.expiration = ttl_undo(props, d.expiration);
        if (of_intake && is_rejection(&d))
            d.count = without(d.count, n_false);
        bool is_gone = (of_work && v->sends_back && is_repeated_by_intake(&d)) ||
                       (d.count == 0 && h->v[i].count > 0);
        differs = differs || is_gone || !text_equal(d.queue, h->v[i].queue) ||
                  !text_equal(d.expiration, h->v[i].expiration);
        if (!is_gone)
            add_earlier(out, &d);
    }
    return differs;
}

int deaths_of(const struct props *props, const struct deaths_view *v, struct buf *out)
{
    struct death_history whole, direct, credited;
    bool took_detour = false;
    buf_reset(out);
    if (!(v->is_continued ? read_history(props, X_DEATH, &whole)
                          : read_whole_history(props, &whole)))
        return 0;
    if (v->sends_back && undo_detours(&whole, v, &direct) && direct.n > 0) {
        whole = direct;
        took_detour = true;
    }
    bool differs =
        v->work_queue.n > 0 && credit_intake(props, &whole, v, &credited) && credited.n > 0;
    if (!differs && !took_detour && v->is_continued)
        return 0;
    return write_history(differs ? &credited : &whole, !v->is_continued, out);
}

/* A job that has died in the short queue goes on in the work queue, for which RabbitMQ begins another entry. */
static uint64_t count_like_latest(const struct death_history *h)
{
    uint64_t count = 0;
    for (const struct death *d = h->v; d < h->v + h->n; d++)
        if (names_a_work_queue(d->queue, h->v[0].queue) && text_equal(d->reason, h->v[0].reason))
            count += d->count;
    return minimum(count, MAX_COUNT);
}

/* The first entry counts even if the rest is unusable, or a dead job with a long history would run for ever. */
bool deaths_latest(const struct props *props, struct latest_death *out)
{
    struct header array, entry;
    struct death_history whole;
    size_t at = 0;
    bool is_whole = read_whole_history(props, &whole);
    if (!is_whole && !(props_header(props, text_of(X_DEATH), &array) && array.type == 'A' &&
                       header_next(array.value, false, &at, &entry) == 0 && entry.type == 'F' &&
                       read_death(entry.value, &whole.v[0])))
        return false;
    *out = (struct latest_death){whole.v[0].queue, whole.v[0].reason,
                                 is_whole ? count_like_latest(&whole) : whole.v[0].count,
                                 whole.v[0].expiration};
    return true;
}

bool deaths_show_forwarding(const struct props *props)
{
    struct death_history h;
    if (!read_history(props, X_DEATH, &h))
        return false;
    for (size_t i = 0; i < h.n; i++)
        if (is_route_exchange(h.v[i].exchange))
            return true;
    return false;
}

int deaths_joined(const struct props *props, const char *earlier, struct buf *out)
{
    struct death_history now, carried;
    buf_reset(out);
    if (!read_history(props, X_DEATH, &now) || !read_history(props, earlier, &carried))
        return 0;
    add_history(&now, &carried);
    return write_history(&now, false, out);
}

uint64_t deaths_count(const struct props *props)
{
    struct death_history history;
    uint64_t sum = 0;
    (void)read_history(props, X_DEATH,
                       &history); /* the entries before a malformed one still count */
    for (size_t i = 0; i < history.n; i++)
        sum += history.v[i].count;
    return sum;
}
