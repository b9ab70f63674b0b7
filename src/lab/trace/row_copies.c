#include "lab/trace/row_copies.h"

#include "base/err.h"
#include "base/num.h"
#include "lab/trace/digests.h"
#include "lab/trace/log_time.h"

enum {
    TRIED_TWINS = 64, /* as the beginning of a stretch's original */
    CHANCE_MARGIN = 2,
};

struct marked_file {
    const struct row_mark *rows;
    size_t n;
    enum log_order order;
};

/* Whether a page can begin with this row, which may be the one after the last. */
static bool is_edge(const struct marked_file *f, size_t i)
{
    if (i == 0 || i == f->n)
        return true;
    int64_t before_us = f->rows[i - 1].first_us, us = f->rows[i].first_us;
    return f->order == LOG_OLDEST_FIRST ? us < before_us
                                        : f->order == LOG_NEWEST_FIRST && us > before_us;
}

/* The file may be sorted by either time, so both must change. */
static bool covers_two_instants(const struct row_mark *rows, size_t n)
{
    bool first_changes = false, last_changes = false;
    for (size_t i = 1; i < n; i++) {
        first_changes |= rows[i].first_us != rows[0].first_us;
        last_changes |= rows[i].last_us != rows[0].last_us;
    }
    return first_changes && last_changes;
}

static size_t count_equal(const struct marked_file *f, size_t original, size_t copy)
{
    size_t n = 0;
    while (original + n < copy && copy + n < f->n &&
           f->rows[original + n].digest == f->rows[copy + n].digest)
        n++;
    return n;
}

static bool is_overlap(const struct marked_file *f, size_t original, size_t copy, size_t n)
{
    bool has_edges = (is_edge(f, original) || is_edge(f, copy)) &&
                     (is_edge(f, original + n) || is_edge(f, copy + n));
    return (original + n == copy || has_edges) && covers_two_instants(f->rows + copy, n);
}

/* Returns the length of the overlap that begins with this row, or 0. *n_alike becomes the length of the longest stretch that
 * repeats another, whether or not it is an overlap. */
static size_t overlap_at(const struct marked_file *f, size_t copy, size_t *n_alike)
{
    size_t longest = 0, twin = f->rows[copy].twin;
    *n_alike = 0;
    for (int i = 0; i < TRIED_TWINS && twin > 0; i++, twin = f->rows[twin - 1].twin) {
        if (twin + (size_t)i == copy) /* all rows from there on are equal, and so of one instant */
            continue;
        size_t n = count_equal(f, twin - 1, copy);
        if (n > longest && is_overlap(f, twin - 1, copy, n))
            longest = n;
        if (n > *n_alike && covers_two_instants(f->rows + copy, n))
            *n_alike = n;
    }
    return longest;
}

static int link_twins(struct row_mark *rows, size_t n)
{
    struct digests seen = {0};
    size_t i = 0;
    for (struct digest_entry *e; i < n && (e = digests_enter(&seen, rows[i].digest)) != NULL; i++) {
        rows[i].twin = (uint32_t)e->place;
        rows[i].is_copy = rows[i].is_unique && rows[i].twin > 0;
        e->place = i + 1;
    }
    digests_fini(&seen);
    return i == n ? 0 : ERR_NOMEM;
}

/* Marks the overlaps that are longer than `too_short`. Returns the length of the longest stretch that repeats another and is no
 * overlap. */
static size_t mark_overlaps(const struct marked_file *f, size_t too_short, struct row_mark *out)
{
    size_t by_chance = 0, n_alike;
    for (size_t i = 0; i < f->n;) {
        size_t n_copies = overlap_at(f, i, &n_alike);
        for (size_t k = i; n_copies > too_short && k < i + n_copies; k++)
            out[k].is_copy = true;
        if (n_copies == 0)
            by_chance = maximum(by_chance, n_alike);
        /* To try each row of a long stretch that is no overlap would take quadratic time. */
        i += n_copies > 0 ? n_copies : maximum(n_alike, 1);
    }
    return by_chance;
}

int row_copies_find(struct row_mark *rows, size_t n)
{
    struct log_steps steps = {0};
    if (link_twins(rows, n) < 0)
        return ERR_NOMEM;
    for (size_t i = 0; i < n; i++)
        log_steps_add(&steps, (struct log_time){LOG_TIME_FULL, rows[i].first_us});
    const struct marked_file file = {rows, n, log_steps_order(&steps)};
    size_t by_chance = mark_overlaps(&file, SIZE_MAX, rows);
    (void)mark_overlaps(&file, CHANCE_MARGIN * by_chance, rows);
    return 0;
}
