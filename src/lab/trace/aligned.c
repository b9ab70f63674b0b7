#include "lab/trace/aligned.h"

#include "lab/trace/value.h"

#define BOX_BAR "\xe2\x94\x82"

static bool is_continuation(char c)
{
    return ((unsigned char)c & 0xc0) == 0x80;
}

static bool has_at(struct text t, size_t i, const char *part)
{
    t = value_after(t, i);
    return value_take(&t, part);
}

/* Whether a gap begins at byte i. In a run of blanks, it is the last ones before the next cell. */
static bool is_gap(const struct aligned *a, struct text t, size_t i)
{
    size_t next = i + strlen(a->gap);
    return has_at(t, i, a->gap) && (*a->gap != ' ' || (next < t.n && t.p[next] != ' '));
}

static size_t indent_of(struct text t)
{
    return (size_t)(value_trim(t).p - t.p);
}

static bool find_gaps(struct aligned *a, struct text t, const char *gap)
{
    size_t indent = indent_of(t);
    a->gap = gap;
    a->n_gaps = 0;
    for (size_t i = 0, place = 0; i < t.n && a->n_gaps < ARRAY_SIZE(a->places); i++) {
        if (i >= indent && is_gap(a, t, i))
            a->places[a->n_gaps++] = place;
        place += !is_continuation(t.p[i]);
    }
    return a->n_gaps > 0;
}

bool aligned_from_header(struct aligned *a, struct text header)
{
    return find_gaps(a, header, BOX_BAR) || find_gaps(a, header, "|") || find_gaps(a, header, "  ");
}

bool aligned_from_rule(struct aligned *a, struct text rule)
{
    for (size_t i = 0; i < rule.n; i++)
        if (rule.p[i] != '-' && rule.p[i] != '=' && rule.p[i] != ' ')
            return false;
    return find_gaps(a, rule, " ");
}

static void add_cell(struct csv *out, struct text row, size_t from, size_t to)
{
    out->fields[out->n++] = value_trim((struct text){row.p + from, to - from});
}

/* A row ends early if its last cells are empty and its blanks were trimmed. */
bool aligned_cut(const struct aligned *a, struct text row, struct csv *out)
{
    size_t from = 0, i = 0, place = 0;
    bool blanks = *a->gap == ' ';
    if (blanks)
        row.n = indent_of(row) + value_trim(row).n;
    out->n = 0;
    for (size_t k = 0; k < a->n_gaps; k++) {
        for (; i < row.n && (place < a->places[k] || is_continuation(row.p[i])); i++)
            place += !is_continuation(row.p[i]);
        if (!has_at(row, i, a->gap) && !(blanks && i == row.n))
            return false;
        add_cell(out, row, from, i);
        from = i < row.n ? i + strlen(a->gap) : i;
    }
    add_cell(out, row, from, row.n);
    return true;
}

bool aligned_split(const struct aligned *a, struct text row, struct csv *out)
{
    if (aligned_cut(a, row, out))
        return true;
    size_t from = indent_of(row);
    out->n = 0;
    for (size_t i = from; i < row.n; i++) {
        if (!is_gap(a, row, i))
            continue;
        if (out->n == a->n_gaps)
            return false;
        add_cell(out, row, from, i);
        from = i + strlen(a->gap);
    }
    add_cell(out, row, from, row.n);
    return out->n == a->n_gaps + 1;
}

/* The box-drawing characters are U+2500 to U+257F. */
bool aligned_is_box_rule(struct text line)
{
    size_t i = 0;
    while (i + 3 <= line.n && (has_at(line, i, "\xe2\x94") || has_at(line, i, "\xe2\x95")))
        i += 3;
    return i > 0 && i == line.n;
}
