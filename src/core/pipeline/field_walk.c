#include "core/pipeline/field_walk.h"

#include "base/num.h"
#include "core/pipeline/json_scan.h"
#include "core/pipeline/routing_key.h"

#include <math.h>

/* The length of a value that is cut off is this plus the power of two of the body's remaining bytes. */
enum { CUT_OFF = 128 };

struct walk {
    const struct job *job;
    const char *only;
    field_visitor *visit;
    void *ctx;
    unsigned visits_left; /* 0 ends the walk */
    char path[FIELD_PATH_BYTES];
    char *inner; /* room for the JSON inside a string; NULL while that is being walked */
};

/* ---- paths ---- */

/* Writes a step at path[at], and returns the path's new length. The result is 0 if the walk is not to go there. */
static size_t step_to(struct walk *w, size_t at, struct text step)
{
    size_t n = at + step.n;
    if (w->visits_left == 0 || n + 1 >= sizeof w->path || memchr(step.p, '\0', step.n) != NULL)
        return 0;
    memcpy(w->path + at, step.p, step.n);
    w->path[n] = '\0';
    return w->only == NULL || strncmp(w->only, w->path, n) == 0 ? n : 0;
}

/* Every id has a digit, and most names have none. */
static struct text without_ids(struct text name, char scratch[JOB_SCRATCH_BYTES])
{
    size_t at = 0;
    while (at < name.n && (name.p[at] < '0' || name.p[at] > '9'))
        at++;
    if (at == name.n)
        return name;
    struct text plain = routing_key_without_ids(name, scratch, JOB_SCRATCH_BYTES);
    return plain.p != NULL ? plain : text_of("*");
}

/* ---- views ---- */

static bool is_wanted(const struct walk *w)
{
    return w->visits_left > 0 && (w->only == NULL || strcmp(w->only, w->path) == 0);
}

static void show(struct walk *w, enum field_view view, struct text value)
{
    if (is_wanted(w))
        w->visits_left =
            w->visit(w->ctx, &(struct field){w->path, view, value}) ? w->visits_left - 1 : 0;
}

static void show_power(struct walk *w, enum field_view view, double amount, int offset)
{
    unsigned char power =
        (unsigned char)(offset + (amount >= 1 ? 1 + ilogb(fmin(amount, 0x1p100)) : 0));
    show(w, view, (struct text){(const char *)&power, 1});
}

static void show_scalar(struct walk *w, struct text t)
{
    double number;
    show(w, FIELD_VALUE, (struct text){t.p, minimum(t.n, FIELD_BODY_BYTES)});
    if (t.n > 0 && t.p[0] >= '0' && t.p[0] <= '9' && num_parse_double(t.p, t.n, &number) == 0)
        show_power(w, FIELD_SIZE, 1 + number, 0);
    else
        show_power(w, FIELD_LENGTH, (double)t.n, 0);
}

/* ---- the body ---- */

/* NOLINTBEGIN(misc-no-recursion): at most FIELD_DEPTH levels */
static void walk_value(struct walk *w, struct json_scan s, size_t n_path, unsigned depth);

/* Walks the members of an object or the first elements of a list, and returns the number of all of them. */
static size_t walk_children(struct walk *w, struct json_scan s, size_t n_path, unsigned depth)
{
    bool is_list = json_scan_peek(&s) == '[';
    size_t at = n_path + (depth > 0), count = 0;
    struct text name = {0};
    bool more = is_list ? json_scan_first_element(&s) : json_scan_first_member(&s, &name);
    for (; more && w->visits_left > 0; count++) {
        char scratch[JOB_SCRATCH_BYTES], digit = (char)('0' + count % 10);
        if (depth < FIELD_DEPTH && (!is_list || count < FIELD_ELEMENTS)) {
            w->path[n_path] = '.';
            size_t n =
                step_to(w, at, is_list ? (struct text){&digit, 1} : without_ids(name, scratch));
            if (n > 0)
                walk_value(w, s, n, depth + 1);
        }
        more = is_list ? json_scan_next_element(&s) : json_scan_next_member(&s, &name);
    }
    w->path[n_path] = '\0';
    return count;
}

/* Airflow puts a job's description into a string. Returns false if the string holds no object. */
static bool walk_inside(struct walk *w, struct text escaped, size_t n_path, unsigned depth)
{
    char *room = w->inner;
    if (room == NULL || escaped.n == 0 || escaped.p[0] != '{')
        return false;
    struct json_scan s = json_scan_start(json_scan_unescape(escaped, room, FIELD_BODY_BYTES));
    if (json_scan_whole(s).p == NULL)
        return false;
    w->inner = NULL;
    walk_value(w, s, n_path, depth);
    w->inner = room;
    return true;
}

/* A null is a missing field. */
static void walk_value(struct walk *w, struct json_scan s, size_t n_path, unsigned depth)
{
    char first = json_scan_peek(&s);
    bool has_children = first == '[' || first == '{';
    size_t count = has_children ? walk_children(w, s, n_path, depth) : 0;
    if (has_children && !is_wanted(w))
        return;
    struct text whole = json_scan_whole(s);
    if (whole.p == NULL) {
        show_power(w, FIELD_LENGTH,
                   (double)w->job->body_bytes - FIELD_BODY_BYTES + (double)(s.end - s.p), CUT_OFF);
    } else if (has_children) {
        show_power(w, FIELD_LENGTH, (double)count, 0);
    } else if (first == '"') {
        struct text inside = {whole.p + 1, whole.n - 2};
        if (!walk_inside(w, inside, n_path, depth))
            show_scalar(w, inside);
    } else if (first != 'n') {
        show_scalar(w, whole);
    }
}
/* NOLINTEND(misc-no-recursion) */

/* ---- the whole message ---- */

/* Harbinger's own headers may come back in a worker's retry. */
static void walk_headers(struct walk *w)
{
    const struct job *job = w->job;
    size_t n_root = job->next_header != NULL ? step_to(w, 0, text_of(FIELD_HEADER)) : 0;
    struct text name, value;
    for (size_t at = 0, n = 0;
         n_root > 0 && n < FIELD_HEADERS && job->next_header(job->message, &at, &name, &value);
         n++) {
        char scratch[JOB_SCRATCH_BYTES];
        if (step_to(w, n_root, name) == 0 || !is_wanted(w) ||
            strncmp(w->path + n_root, "x-harbinger-", strlen("x-harbinger-")) == 0)
            continue;
        if (value.p == NULL)
            value = job->header(job->message, w->path + n_root, scratch);
        if (value.p != NULL)
            show_scalar(w, value);
    }
}

void field_walk(const struct job *job, const char *only, field_visitor *visit, void *ctx)
{
    char inner[FIELD_BODY_BYTES];
    struct walk w = {job, only, visit, ctx, FIELD_MOST_VISITS, "", inner};
    struct json_scan s =
        json_scan_start((struct text){job->body.p, minimum(job->body.n, FIELD_BODY_BYTES)});
    char first = json_scan_peek(&s);
    size_t n_root = first == '{' || first == '[' ? step_to(&w, 0, text_of("json:")) : 0;
    if (n_root > 0)
        walk_value(&w, s, n_root, 0);
    if (step_to(&w, 0, text_of("body")) > 0)
        show_power(&w, FIELD_LENGTH, (double)job->body_bytes, 0);
    walk_headers(&w);
}
