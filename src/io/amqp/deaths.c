#include "io/amqp/deaths.h"

#include "base/err.h"
#include "base/num.h"
#include "io/amqp/header_names.h"
#include "io/amqp/wire.h"

#include <assert.h>

/* Far above any real count. It is exact as a double. */
#define MAX_COUNT UINT64_C(1000000000000000)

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
    struct text table, queue, reason;
    uint64_t count;
    bool marked;
};

struct death_history {
    struct death v[DEATHS_MAX]; /* the latest first */
    size_t n;
};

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
            d->count += earlier->count;
            return;
        }
    }
    if (h->n < DEATHS_MAX)
        h->v[h->n++] = *earlier;
}

static int write_fields(const struct death *d, bool mark, struct buf *out)
{
    static const char mark_field[] = "\x13" DEATHS_MARK "t\1";
    static_assert(sizeof DEATHS_MARK - 1 == 0x13, "the length in front of the name");
    char count_field[7 + 8] = "\5countl";
    struct header h;
    wire_put64(count_field + 7, minimum(d->count, MAX_COUNT));
    int r = buf_append(out, count_field, sizeof count_field);
    for (size_t at = 0, from = 0; r == 0 && header_next(d->table, true, &at, &h) == 0; from = at)
        if (!text_is(h.name, "count") && !text_is(h.name, DEATHS_MARK))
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

int deaths_of(const struct props *props, struct buf *out)
{
    struct death_history now, carried;
    buf_reset(out);
    if (!read_history(props, X_DEATH, &now))
        return 0;
    if (!now.v[0].marked && read_history(props, X_HARBINGER_DEATHS, &carried))
        add_history(&now, &carried);
    return write_history(&now, true, out);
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
