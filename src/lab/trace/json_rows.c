#include "lab/trace/json_rows.h"

#include "base/num.h"
#include "lab/trace/value.h"

#include <inttypes.h>

enum { END = -100, NO_ROW = 2, ALONE_BYTES = 256, NAME_BYTES = 32, PEEK_BYTES = 4096 };

/* How the scan of an object ended. */
enum extent { WHOLE, BROKEN, CUT_OFF, TOO_LONG };

/* A look at the unread bytes. */
struct look {
    struct json_rows *j;
    struct err *e;
    const uint8_t *p;
    size_t n;
    int code; /* of a failed read */
};

/* The unread byte number i; END behind the last one and after an error. */
static int at(struct look *l, size_t i)
{
    if (i >= l->n && l->code == 0) {
        int64_t n = input_ahead(l->j->in, i + 1, &l->p, l->e);
        l->n = n > 0 ? (size_t)n : 0;
        l->code = n < 0 ? (int)n : 0;
    }
    return i < l->n ? l->p[i] : END;
}

static void consume(struct look *l, size_t n)
{
    for (size_t i = 0; i < n; i++)
        l->j->n_newlines += l->p[i] == '\n';
    input_skip(l->j->in, n);
    l->p += n;
    l->n -= n;
}

static int refuse(const struct look *l, const char *why, size_t limit, const char *unit)
{
    if (l->code < 0)
        return l->code;
    if (limit == 0)
        return err_set(l->e, ERR_INVALID, "%s:%" PRIu64 ": %s", input_name(l->j->in), l->j->line,
                       why);
    return err_set(l->e, ERR_INVALID, "%s:%" PRIu64 ": %s more than %zu %s", input_name(l->j->in),
                   l->j->line, why, limit, unit);
}

static int no_memory(const struct look *l)
{
    return err_set(l->e, ERR_NOMEM, "%s: out of memory", input_name(l->j->in));
}

static bool is_blank(int c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* ---- the extent of a value ---- */

/* Moves *i from a string's opening quote to its closing one. */
static enum extent scan_string(struct look *l, size_t *i)
{
    for (++*i; *i <= l->j->max_bytes; ++*i) {
        int c = at(l, *i);
        if (c == '"')
            return WHOLE;
        if (c == '\n' || c == END)
            return c == END ? CUT_OFF : BROKEN;
        if (c == '\\' && at(l, *i + 1) != '\n' && at(l, *i + 1) != END)
            ++*i;
    }
    return TOO_LONG;
}

/* Sets *n to the bytes of the object, array or string at the front. Returns an enum extent, or an error. A line that a
 * killed writer left unfinished must not swallow the next one, so an object also ends where a new one begins a line. */
static int scan_object(struct look *l, size_t *n)
{
    size_t depth = 0;
    int last = 0;
    for (*n = 0; *n <= l->j->max_bytes; ++*n) {
        int c = at(l, *n);
        enum extent string = c == '"' ? scan_string(l, n) : WHOLE;
        if (c == END || string != WHOLE)
            return c == END ? CUT_OFF : (int)string;
        if (c == '\n' && at(l, *n + 1) == '{' &&
            (l->j->by_lines || (depth == 1 && last != ':' && *l->p == '{')))
            return BROKEN;
        if ((c == '{' || c == '[') && ++depth > JSON_ROWS_DEPTH)
            return refuse(l, "JSON that is nested", JSON_ROWS_DEPTH, "levels deep");
        depth -= c == '}' || c == ']';
        if (depth == 0) {
            ++*n;
            return WHOLE;
        }
        last = is_blank(c) ? last : c;
    }
    return TOO_LONG;
}

/* ---- parsing ---- */

static size_t starts_with(const char *p, const char *end, const char *word)
{
    size_t n = strlen(word);
    return (size_t)(end - p) >= n && memcmp(p, word, n) == 0 ? n : 0;
}

/* Rewrites what Python and people write but JSON lacks: NaN and Infinity become "", and a trailing comma goes. */
static void mend(char *p, const char *end)
{
    char *comma = NULL;
    for (bool in_string = false; p < end; p++) {
        if (in_string) {
            in_string = *p != '"';
            p += *p == '\\' && p + 1 < end;
            continue;
        }
        size_t n = starts_with(p, end, "NaN") + starts_with(p, end, "Infinity") +
                   starts_with(p, end, "-Infinity");
        if (n > 0) {
            memset(p, ' ', n);
            memset(p, '"', 2);
        }
        if (comma != NULL && (*p == '}' || *p == ']'))
            *comma = ' ';
        if (!is_blank(*p))
            comma = *p == ',' ? p : NULL;
        in_string = *p == '"';
    }
}

/* 0 with NULL in *out if the bytes are not valid, or ERR_NOMEM. */
static int parse(struct look *l, size_t n, json_t **out)
{
    struct buf *copy = &l->j->copy;
    *out = json_loadb((const char *)l->p, n, JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);
    if (*out != NULL)
        return 0;
    buf_reset(copy);
    if (buf_append(copy, l->p, n) < 0)
        return no_memory(l);
    mend(copy->p, copy->p + n);
    *out = json_loadb(copy->p, n, JSON_ALLOW_NUL, NULL);
    if (*out == NULL) /* integers beyond 64 bits */
        *out = json_loadb(copy->p, n, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    return 0;
}

/* ---- rows and envelopes ---- */

static bool holds_rows(json_t *v)
{
    for (void *i = json_object_iter(v); i != NULL; i = json_object_iter_next(v, i))
        if (!json_is_object(json_object_iter_value(i)))
            return false;
    return json_object_size(v) > 0 || json_is_object(json_array_get(v, 0));
}

/* Whether the object of n bytes at the front is all that the file has. */
static bool is_alone(struct look *l, size_t n)
{
    size_t i = n;
    while (i < n + ALONE_BYTES && (is_blank(at(l, i)) || at(l, i) == '`'))
        i++;
    return l->j->depth == 0 && l->j->n_rows == 0 && at(l, i) == END;
}

/* Whether an array of objects lies in the value, at most `depth` objects down. */
static bool leads_to_rows(json_t *v, int depth) /* NOLINT(misc-no-recursion): `depth` falls */
{
    for (void *i = json_object_iter(v); depth > 0 && i != NULL; i = json_object_iter_next(v, i))
        if (leads_to_rows(json_object_iter_value(i), depth - 1))
            return true;
    return json_is_object(json_array_get(v, 0));
}

/* Whether only one member leads to an array of objects. In a map, that is true of many rows or of none. */
static bool is_uneven(json_t *v)
{
    size_t n = 0;
    for (void *i = json_object_iter(v); i != NULL; i = json_object_iter_next(v, i))
        n += leads_to_rows(json_object_iter_value(i), JSON_ROWS_ENVELOPES - 2);
    return n == 1;
}

enum role {
    ROLE_ROW,
    ROLE_MAP,      /* from ids to rows */
    ROLE_ENVELOPE, /* some of its members hold rows, and the others are details */
    ROLE_DETAIL,   /* of an envelope, such as its paging */
};

/* A job can hold arrays of objects too. So an envelope must be the whole file, be part of another envelope, or be one of
 * several pages from Elasticsearch. */
static enum role role_of(struct look *l, json_t *v, size_t n)
{
    const struct json_rows *j = l->j;
    bool is_part = j->depth > 0 && j->open[j->depth - 1].has_details;
    bool is_page = json_is_array(json_object_get(json_object_get(v, "hits"), "hits"));
    bool is_outer = is_alone(l, n) || is_part || is_page;
    if (holds_rows(v) && strpbrk(json_object_iter_key(json_object_iter(v)), "0123456789") != NULL)
        return ROLE_MAP;
    if (!is_outer)
        return ROLE_ROW;
    bool has_array = is_page || leads_to_rows(v, JSON_ROWS_ENVELOPES - 1);
    if (holds_rows(v) && !is_page && !is_uneven(v))
        return ROLE_MAP;
    for (void *i = json_object_iter(v); i != NULL; i = json_object_iter_next(v, i))
        if (holds_rows(json_object_iter_value(i)))
            return ROLE_ENVELOPE;
    return has_array ? ROLE_ENVELOPE : is_part ? ROLE_DETAIL : ROLE_ROW;
}

static int enter(struct look *l, struct json_level level)
{
    if (l->j->depth == JSON_ROWS_ENVELOPES)
        return refuse(l, "the jobs are nested", JSON_ROWS_ENVELOPES, "levels deep");
    level.bracket = (char)*l->p;
    level.source = l->j->depth > 0 ? l->j->open[l->j->depth - 1].source : 0;
    l->j->open[l->j->depth++] = level;
    l->j->n_lists += level.bracket == '[';
    consume(l, 1);
    return NO_ROW;
}

static bool is_inside(const struct json_rows *j, char bracket)
{
    return j->depth > 0 && j->open[j->depth - 1].bracket == bracket;
}

static int take_object(struct look *l, json_t **out)
{
    struct json_rows *j = l->j;
    size_t n;
    int extent = scan_object(l, &n);
    if (extent < 0 || l->code < 0)
        return l->code < 0 ? l->code : extent;
    bool may_be_envelope = !is_inside(j, '[');
    if (extent == TOO_LONG)
        return may_be_envelope && !j->by_lines ? enter(l, (struct json_level){0})
                                               : refuse(l, "an object of", j->max_bytes, "bytes");
    if (extent == CUT_OFF && !j->by_lines)
        return refuse(l, "the JSON is cut off: the object that begins here does not end", 0, NULL);
    if (extent == WHOLE && parse(l, n, out) < 0)
        return ERR_NOMEM;
    enum role role = *out != NULL && may_be_envelope ? role_of(l, *out, n) : ROLE_ROW;
    if (role != ROLE_ROW) {
        json_decref(*out);
        *out = NULL;
    }
    if (l->code < 0)
        return l->code;
    if (role == ROLE_MAP || role == ROLE_ENVELOPE)
        return enter(l, (struct json_level){.has_details = role == ROLE_ENVELOPE});
    j->by_lines |= *out != NULL && j->depth == 0 && memchr(l->p, '\n', n) == NULL;
    consume(l, n);
    return role == ROLE_ROW ? 1 : NO_ROW;
}

/* Text that is no object: the names and plain members of an envelope, comments, or a bad row. */
static int take_other(struct look *l, json_t **out)
{
    int first = at(l, 0);
    bool is_comment = first == '/' || first == '#' || first == '`';
    bool whole_line = is_comment || l->j->depth == 0;
    size_t n = 0;
    if (first == '"' && !whole_line && scan_string(l, &n) == WHOLE)
        n++;
    for (int c; n <= l->j->max_bytes && (c = at(l, n)) != END && c != '\n'; n++)
        if (!whole_line && n > 0 && (c == ',' || c == ':' || c == ']' || c == '}'))
            break;
    if (n > l->j->max_bytes || l->code < 0)
        return refuse(l, "a line of", l->j->max_bytes, "bytes");
    if (l->j->opens_batches && l->j->depth == 0 && !is_comment) /* a plain line between records */
        *out = json_pack("{s:s%}", "line", (const char *)l->p, n);
    consume(l, n);
    return is_comment || is_inside(l->j, '{') ? NO_ROW : 1;
}

/* Whether the bracket at the front begins an array, rather than a line of text such as "[INFO] started". */
static bool begins_array(struct look *l)
{
    int next = at(l, 1);
    return l->j->depth > 0 || next == '{' || next == '[' || next == ']' || next == END ||
           is_blank(next);
}

/* ---- batches ---- */

static size_t after_blanks(struct look *l, size_t i)
{
    while (i <= l->j->max_bytes && is_blank(at(l, i)))
        i++;
    return i;
}

static bool begins_entry(int c)
{
    return c == '{' || c == '[' || c == '"';
}

struct json_member {
    char name[NAME_BYTES]; /* its beginning */
    size_t value;          /* where that begins */
};

/* Moves *i as scan_string does. False if the string is not the name of a member. */
static bool scan_name(struct look *l, size_t *i, struct json_member *out)
{
    size_t from = *i + 1;
    if (scan_string(l, i) != WHOLE || l->code < 0)
        return false;
    *out = (struct json_member){0};
    memcpy(out->name, l->p + from, minimum(*i - from, NAME_BYTES - 1));
    size_t colon = after_blanks(l, *i + 1);
    out->value = after_blanks(l, colon + 1);
    return at(l, colon) == ':';
}

/* NOLINTBEGIN(misc-no-recursion): `levels` falls */

static bool is_batch(struct look *l, size_t i, const char *lists, int levels);

static bool leads_to_list(struct look *l, const struct json_member *m, int levels)
{
    int c = at(l, m->value), first = at(l, after_blanks(l, m->value + 1));
    if (c == '{')
        return levels > 0 &&
               is_batch(l, m->value, export_json_lists(text_of(m->name), c), levels - 1);
    return c == '[' && (begins_entry(first) || first == ']');
}

/* Whether the object at byte i has one of the lists, at most `levels` objects down, and no line of its own. A batch can
 * have any length, so the scan ends soon after the list begins. */
static bool is_batch(struct look *l, size_t i, const char *lists, int levels)
{
    bool has_list = false;
    for (size_t depth = 0, end = l->j->max_bytes; lists != NULL && i <= end; i++) {
        struct json_member m;
        int c = at(l, i);
        depth += c == '{' || c == '[';
        depth -= c == '}' || c == ']';
        bool is_broken = c == '\n' && at(l, i + 1) == '{' && (l->j->by_lines || depth == 1);
        if (c == END || depth == 0 || is_broken)
            break;
        if (c != '"' || !scan_name(l, &i, &m) || depth > 1)
            continue;
        if (at(l, m.value) == '"' && log_record_field(text_of(m.name)) == LOG_FIELD_LINE)
            return false;
        if (!has_list && value_is_one_of(text_of(m.name), lists) && leads_to_list(l, &m, levels)) {
            has_list = true;
            end = minimum(end, i + PEEK_BYTES);
        }
    }
    return has_list && l->code == 0;
}

/* NOLINTEND(misc-no-recursion) */

static int enter_exported(struct look *l, const char *lists)
{
    if (l->code < 0)
        return l->code;
    l->j->export.n_batches += *l->p == '{';
    return enter(l, (struct json_level){.is_exported = true, .lists = lists});
}

/* Takes the object, array or string at the front. 0, with NULL in *out if it is not valid, or an error. */
static int take_value(struct look *l, json_t **out)
{
    size_t n;
    int extent = scan_object(l, &n);
    if (extent < 0 || l->code < 0)
        return l->code < 0 ? l->code : extent;
    if (extent == TOO_LONG)
        return refuse(l, "an object of", l->j->max_bytes, "bytes");
    if (extent == CUT_OFF)
        return refuse(l, "the JSON is cut off: the object that begins here does not end", 0, NULL);
    if (extent == WHOLE && parse(l, n, out) < 0)
        return ERR_NOMEM;
    consume(l, n);
    return 0;
}

static int take_entry(struct look *l, json_t **out)
{
    json_t *entry = NULL;
    int r = take_value(l, &entry);
    if (entry == NULL)
        return r < 0 ? r : 1;
    *out = export_json_record(&l->j->export, entry, l->j->open[l->j->depth - 1].source);
    json_decref(entry);
    return *out != NULL ? 1 : no_memory(l);
}

/* A member of a batch. Objects in a list of an unknown name are rows too, so that none is lost. */
static int take_member(struct look *l, json_t **out)
{
    struct json_member m;
    size_t i = 0;
    if (!scan_name(l, &i, &m))
        return refuse(l, "the JSON is cut off or damaged: a member has no value", 0, NULL);
    consume(l, m.value);
    struct text name = text_of(m.name);
    int c = at(l, 0);
    if (!begins_entry(c))
        return NO_ROW;
    const char *lists = export_json_lists(name, c);
    bool is_detail = export_json_is_detail(name);
    bool is_list = c == '[' && !is_detail &&
                   (value_is_one_of(name, EXPORT_JSON_LISTS) || at(l, after_blanks(l, 1)) == '{');
    if (is_list || (c == '{' && is_batch(l, 0, lists, 0)))
        return enter_exported(l, lists);
    int r = take_value(l, out);
    if (*out == NULL || (!is_detail && leads_to_rows(*out, JSON_ROWS_ENVELOPES)))
        return r < 0 ? r : 1;
    r = export_json_detail(&l->j->export, name, *out, &l->j->open[l->j->depth - 1].source);
    json_decref(*out);
    *out = NULL;
    return r < 0 ? no_memory(l) : NO_ROW;
}

/* As step, for the object, array or string that begins with `c`; 0 if it is not part of an export. An outermost array may
 * hold pages, which may be arrays themselves. */
static int step_in_export(struct look *l, int c, json_t **out)
{
    const struct json_rows *j = l->j;
    if (j->depth == 0) {
        bool opens = c == '[' ? begins_array(l) : c == '{' && is_batch(l, 0, EXPORT_JSON_LISTS, 1);
        return opens ? enter_exported(l, EXPORT_JSON_LISTS) : l->code;
    }
    const struct json_level *level = &j->open[j->depth - 1];
    if (!level->is_exported)
        return 0;
    if (level->bracket == '{')
        return c == '"' ? take_member(l, out) : 0;
    bool is_page = c == '[' && j->depth == 1 && at(l, after_blanks(l, 1)) != '"';
    if (is_page || (c == '{' && is_batch(l, 0, level->lists, 1)))
        return enter_exported(l, level->lists);
    return take_entry(l, out);
}

/* ---- the file ---- */

static int step(struct look *l, json_t **out)
{
    struct json_rows *j = l->j;
    int c = at(l, 0);
    j->line = j->n_newlines + 1;
    if (c == END)
        return j->depth > 0 ? refuse(l, "the JSON is cut off: a bracket is still open", 0, NULL)
                            : l->code;
    int r = j->opens_batches && begins_entry(c) ? step_in_export(l, c, out) : 0;
    if (r != 0)
        return r;
    if (c == '{')
        return take_object(l, out);
    if (c == '[' && begins_array(l))
        return l->code < 0 ? l->code : enter(l, (struct json_level){0});
    if ((c == ']' && is_inside(j, '[')) || (c == '}' && is_inside(j, '{')))
        j->depth--;
    else if (!is_blank(c) && c != ',' && c != ':' && c != '\x1e')
        return take_other(l, out);
    consume(l, 1);
    return NO_ROW;
}

int json_rows_next(struct json_rows *j, json_t **out, struct err *e)
{
    struct look l = {.j = j, .e = e};
    uint64_t from = input_offset(j->in);
    int r;
    *out = NULL;
    while ((r = step(&l, out)) == NO_ROW)
        if (input_offset(j->in) - from > j->max_bytes)
            return refuse(&l, "no object in", j->max_bytes, "bytes");
    j->n_rows += r == 1;
    if (r < 0) {
        json_decref(*out);
        *out = NULL;
    }
    return r;
}

void json_rows_fini(struct json_rows *j)
{
    buf_fini(&j->copy);
    export_json_fini(&j->export);
}
