/*
 * JSON objects, or lines of key=value pairs, as the rows of a table. Its columns are the members of the first objects;
 * "job.size" is a nested one.
 *
 * The columns are collected from the first 10,000 objects or 8 MiB, down to 4 levels. A job may nest 200 levels, and
 * the envelope around it 8. Truncated JSON fails the whole conversion.
 */
#include "lab/trace/digests.h"
#include "lab/trace/header.h"
#include "lab/trace/json_rows.h"
#include "lab/trace/logfmt.h"
#include "lab/trace/records.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { FIRST_ROWS = 10000, FIRST_BYTES = 8 * 1024 * 1024, PATH_DEPTH = 4, NUMBER_BYTES = 32 };

struct json_reader {
    struct conversion *c;
    bool is_logfmt;
    struct json_rows rows;
    struct {
        json_t *object; /* NULL: a bad row */
        uint64_t line;
    } first[FIRST_ROWS];
    size_t n_first;
    struct names columns;
    struct records records;
    char numbers[CSV_FIELDS_MAX][NUMBER_BYTES]; /* the cells that are not strings */
};

/* The microseconds in the unit that a member of a time is named after; 0 if it is none. */
static double part_unit_us(const char *name)
{
    struct text t = text_of(strncmp(name, "tv_", 3) == 0 ? name + 3 : name);
    const char *suffix = strstr(t.p, "_since_epoch");
    t.n = suffix != NULL ? (size_t)(suffix - t.p) : t.n;
    return t.n > 2 && !value_is_one_of(t, "min,day,hour") ? value_unit_us(t) : 0;
}

struct part {
    double count, unit_us;
};

static bool read_part(void *iterator, struct part *out)
{
    json_t *value = json_object_iter_value(iterator);
    const char *digits = json_string_value(value); /* as 64-bit integers are often written */
    *out = (struct part){json_number_value(value), part_unit_us(json_object_iter_key(iterator))};
    return out->unit_us > 0 &&
           (digits != NULL ? value_number(text_of(digits), VALUE_POINT, &out->count) == 0
                           : json_is_number(value));
}

/* Whether `p` is the same time again, perhaps rounded, as in {"seconds": 1.5, "millis": 1500}. In a sum, the larger unit
 * has no fraction, and the smaller part stays below it. */
static bool repeats(struct part p, struct part finest)
{
    double in_unit = finest.count * finest.unit_us / p.unit_us, gap = fabs(in_unit - p.count);
    if (p.unit_us <= finest.unit_us)
        return false;
    return p.count > floor(p.count) ? gap < 0.1 : in_unit >= 1 && gap < 1;
}

/* Adds up a time that comes in parts, such as {"secs": 12, "nanos": 500000000}. False for any other value. */
static bool seconds_of(json_t *object, double *out)
{
    struct part p, finest = {0, HUGE_VAL};
    *out = 0;
    for (void *i = json_object_iter(object); i != NULL; i = json_object_iter_next(object, i)) {
        if (!read_part(i, &p))
            return false;
        finest = p.unit_us < finest.unit_us ? p : finest;
    }
    for (void *i = json_object_iter(object); i != NULL; i = json_object_iter_next(object, i))
        if (read_part(i, &p) && !repeats(p, finest))
            *out += p.count * p.unit_us / 1e6;
    return json_object_size(object) > 0;
}

/* Adds the names of the members that lie `depth` objects below this one. `path` holds its own name and a dot. */
static int add_columns(struct json_reader *r, json_t *object, char *path, size_t n,
                       int depth) /* NOLINT(misc-no-recursion): at most PATH_DEPTH deep */
{
    int code = 0;
    for (void *i = json_object_iter(object); i != NULL && code != ERR_NOMEM;
         i = json_object_iter_next(object, i)) {
        json_t *value = json_object_iter_value(i);
        size_t end = n + strlen(json_object_iter_key(i));
        uint32_t index;
        double seconds;
        if (end >= TRACE_NAME_BYTES || r->columns.n == CSV_FIELDS_MAX)
            continue;
        memcpy(path + n, json_object_iter_key(i), end - n);
        path[end] = '.';
        if (depth > 0)
            code = add_columns(r, value, path, end + 1, depth - 1);
        else if (json_is_object(value) ? seconds_of(value, &seconds) : !json_is_array(value))
            code = names_add(&r->columns, (struct text){path, end}, &index, NULL);
    }
    return code == ERR_NOMEM ? code : 0;
}

/* A dot may be part of a member's own name, so each one is tried as the end of the first step. */
static json_t *member(json_t *object, struct text path)
{
    char name[TRACE_NAME_BYTES + 1];
    memcpy(name, path.p, path.n);
    name[path.n] = '\0';
    char *from = name, *dot = name;
    json_t *value;
    while ((value = json_object_get(object, from)) == NULL && (dot = strchr(dot, '.')) != NULL) {
        *dot = '\0';
        json_t *inner = json_object_get(object, from);
        *dot++ = '.';
        if (json_is_object(inner)) {
            object = inner;
            from = dot;
        }
    }
    return value;
}

static struct text cell_of(json_t *value, bool is_duration, char *number)
{
    double seconds;
    if (json_is_string(value))
        return value_trim((struct text){json_string_value(value), json_string_length(value)});
    if (json_is_boolean(value))
        return text_of(json_is_true(value) ? "true" : "false");
    if (json_is_integer(value))
        snprintf(number, NUMBER_BYTES, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
    else if (json_is_real(value)) /* the exponent keeps 1.234 from being read as thousands */
        snprintf(number, NUMBER_BYTES, "%.16e", json_real_value(value));
    else if (seconds_of(value, &seconds))
        snprintf(number, NUMBER_BYTES, fabs(seconds) < 1e15 ? "%.6f%s" : "%e%s", seconds,
                 is_duration ? "s" : "");
    else
        number[0] = '\0';
    return text_of(number);
}

static bool has_id(const struct json_reader *r, json_t *object)
{
    char number[NUMBER_BYTES];
    const struct columns *id = &r->c->id;
    return id->n > 0 && !value_is_missing(
                            cell_of(member(object, r->columns.texts[id->index[0]]), false, number));
}

static int take_row(struct json_reader *r, json_t *object, uint64_t line)
{
    struct conversion *c = r->c;
    c->line = line;
    if (object == NULL)
        return records_add_bad(&r->records, r->is_logfmt ? ROW_QUOTE : ROW_JSON);
    c->identity = (struct row_identity){digests_of_json(object), has_id(r, object)};
    c->csv.n = r->columns.n;
    for (size_t i = 0; i < r->records.n_used; i++) {
        int column = r->records.used[i];
        bool is_duration = (c->duration.n > 0 && column == c->duration.index[0]) ||
                           (c->cost.n > 0 && column == c->cost.index[0]);
        c->csv.fields[column] =
            cell_of(member(object, r->columns.texts[column]), is_duration, r->numbers[i]);
    }
    return records_add(&r->records);
}

/* As json_rows_next. */
static int next_row(struct json_reader *r, json_t **out, uint64_t *line)
{
    struct conversion *c = r->c;
    struct text text;
    int code;
    if (!r->is_logfmt) {
        code = json_rows_next(&r->rows, out, c->e);
        *line = r->rows.line;
        return code;
    }
    do
        code = lines_next(&c->lines, &text, c->e);
    while (code == 1 && value_trim(text).n == 0);
    *line = c->lines.number;
    return code == 1 && logfmt_parse(text, out) < 0 ? conversion_no_memory(c) : code;
}

static int read_first(struct json_reader *r)
{
    int code = 1;
    while (code == 1 && r->n_first < FIRST_ROWS &&
           (r->n_first == 0 || input_offset(r->rows.in) < FIRST_BYTES)) {
        code = next_row(r, &r->first[r->n_first].object, &r->first[r->n_first].line);
        r->n_first += code == 1;
    }
    return code < 0 ? code : 0;
}

static int find_columns(struct json_reader *r)
{
    struct conversion *c = r->c;
    char path[TRACE_NAME_BYTES];
    for (int depth = 0; depth < PATH_DEPTH; depth++)
        for (size_t i = 0; i < r->n_first; i++)
            if (add_columns(r, r->first[i].object, path, 0, depth) < 0)
                return conversion_no_memory(c);
    c->line = r->n_first > 0 ? r->first[0].line : 1;
    if (r->columns.n == 0)
        return conversion_refuse(c, "there is no %s with a job's fields",
                                 r->is_logfmt ? "line of key=value pairs" : "valid JSON object");
    return header_find(c, r->columns.texts, r->columns.n);
}

static int read_all(struct json_reader *r)
{
    json_t *object = NULL;
    uint64_t line;
    int code = read_first(r);
    if (code == 0 || r->c->set == NULL) /* a sample may be cut off */
        code = find_columns(r);
    if (code < 0 || r->c->set == NULL)
        return code;
    records_init(&r->records, r->c);
    for (size_t i = 0; code == 0 && i < r->n_first; i++)
        code = take_row(r, r->first[i].object, r->first[i].line);
    while (code == 0 && (code = next_row(r, &object, &line)) == 1) {
        code = take_row(r, object, line);
        json_decref(object);
    }
    return code == 0 ? records_finish(&r->records) : code;
}

static int with_reader(struct conversion *c, bool is_logfmt)
{
    struct json_reader *r = calloc(1, sizeof *r);
    if (r == NULL)
        return conversion_no_memory(c);
    r->c = c;
    r->is_logfmt = is_logfmt;
    c->is_sparse = true;
    r->rows = (struct json_rows){.in = c->lines.in, .max_bytes = CONVERT_ROW_BYTES};
    names_init(&r->columns);
    int code = read_all(r);
    for (size_t i = 0; i < r->n_first; i++)
        json_decref(r->first[i].object);
    records_fini(&r->records);
    names_fini(&r->columns);
    json_rows_fini(&r->rows);
    free(r);
    return code;
}

int convert_json(struct conversion *c)
{
    return with_reader(c, false);
}

int convert_logfmt(struct conversion *c)
{
    return with_reader(c, true);
}
