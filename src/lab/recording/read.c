#include "lab/recording/read.h"

#include "base/num.h"
#include "base/utf8.h"
#include "core/pipeline/json_scan.h"
#include "core/pipeline/recording.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LINE_BYTES = 64 << 10, QUEUES_TOLD = 6, FIELD_NAME_BYTES = 2 * RECORDING_NAME_BYTES };

/* A power failure can leave a long run of zeros in a file. More than this without a line feed is no recording. */
#define LONGEST_DAMAGE (UINT64_C(64) << 20)

/* Of several outcomes of a job, the one with the lowest rank counts. */
enum rank { SUCCEEDED, FAILED, WITHDRAWN, NO_DURATION };

struct recorded_outcome {
    uint64_t id; /* hashed */
    int64_t duration_us;
    uint64_t order; /* the rank, and below it the place in the recording */
};

enum { RANK_SHIFT = 56 };

struct recording_reader {
    struct recording_query *query;
    struct job_table *table;
    struct err *e;
    struct buf ids; /* a hashed id for each row of the table */
    struct buf
        outcomes; /* of struct recorded_outcome; those of all queues, because an outcome names none */
    bool has_match, has_second_match;
    struct recorded_name seen[QUEUES_TOLD + 1]; /* for the error message */
    size_t n_seen;
    struct row_place place;
};

static int no_memory(const struct recording_reader *r)
{
    return err_set(r->e, ERR_NOMEM, "out of memory after %zu jobs", r->table->n);
}

/* ---- the members of a line ---- */

enum member {
    VERSION,
    EVENT,
    ID,
    AT,
    VHOST,
    QUEUE,
    PRODUCER,
    KIND,
    SIZE,
    FIELDS,
    OUTCOME,
    DURATION,
    N_MEMBERS
};

#define NAME(literal)                \
    {                                \
        literal, sizeof(literal) - 1 \
    }

static const struct text member_names[N_MEMBERS] = {
    NAME("v"),     NAME("event"),  NAME("id"),       NAME("at_ms"),
    NAME("vhost"), NAME("queue"),  NAME("producer"), NAME("kind"),
    NAME("size"),  NAME("fields"), NAME("outcome"),  NAME("duration_ms")};

/* Where each value begins; `p` is NULL for a member that is missing. */
struct recorded_line {
    struct json_scan at[N_MEMBERS];
};

static bool split(struct text text, struct recorded_line *out)
{
    struct json_scan s = json_scan_start(text);
    struct text name;
    *out = (struct recorded_line){0};
    if (text.p[text.n - 1] != '}' || memchr(text.p, '\0', text.n) != NULL ||
        !json_scan_first_member(&s, &name))
        return false;
    struct json_scan last;
    do {
        last = s;
        for (int i = 0; i < N_MEMBERS; i++)
            if (text_equal(name, member_names[i]))
                out->at[i] = s;
    } while (json_scan_next_member(&s, &name));
    return s.p == s.end - 1 && s.p > last.p; /* only the closing brace is left */
}

static struct text text_at(struct json_scan s, char scratch[JSON_SCAN_TEXT_BYTES])
{
    return s.p != NULL ? json_scan_text(s, scratch) : (struct text){0};
}

static bool number_at(struct json_scan s, double *out)
{
    char scratch[JSON_SCAN_TEXT_BYTES];
    struct text t = text_at(s, scratch);
    return t.n > 0 && num_parse_double(t.p, t.n, out) == 0;
}

static bool microseconds_at(struct json_scan s, int64_t *out)
{
    double ms;
    if (!number_at(s, &ms) || ms < 0 || ms * 1000 > (double)TRACE_MAX_US)
        return false;
    *out = llround(ms * 1000);
    return true;
}

/* Names go to terminals and into JSON, so control characters and bytes that are not UTF-8 become '?'. */
static void copy_printable(struct text t, char *out)
{
    for (size_t i = 0; i < t.n;) {
        unsigned char c = (unsigned char)t.p[i];
        size_t n = c < 0x80 ? c >= 0x20 && c != 0x7f : utf8_bytes(t.p + i, t.n - i);
        if (n == 0 || (c == 0xc2 && (unsigned char)t.p[i + 1] < 0xa0)) {
            out[i++] = '?';
        } else {
            memcpy(out + i, t.p + i, n);
            i += n;
        }
    }
    out[t.n] = '\0';
}

/* Reads a string that may be too long for the scanner. */
static bool name_at(struct json_scan s, char *out, size_t size)
{
    char scratch[JSON_SCAN_TEXT_BYTES];
    if (s.p == NULL || json_scan_peek(&s) != '"')
        return false;
    struct text t = json_scan_text(s, scratch);
    json_t *longer = NULL;
    if (t.p == NULL) {
        longer =
            json_loadb(s.p, (size_t)(s.end - s.p), JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL);
        t = text_of(json_string_value(longer));
    }
    bool fits = t.p != NULL && t.n < size;
    if (fits)
        copy_printable(t, out);
    json_decref(longer);
    return fits;
}

/* ---- which queue ---- */

static bool same_queue(const struct recorded_name *a, const struct recorded_name *b)
{
    return strcmp(a->queue, b->queue) == 0 && strcmp(a->vhost, b->vhost) == 0;
}

static void note_queue(struct recording_reader *r, const struct recorded_name *name)
{
    for (size_t i = 0; i < r->n_seen; i++)
        if (same_queue(&r->seen[i], name))
            return;
    if (r->n_seen < ARRAY_SIZE(r->seen))
        r->seen[r->n_seen++] = *name;
}

/* Until a queue matches, `seen` lists those that do not. From then on it lists those that do. */
static bool is_chosen(struct recording_reader *r, const struct recorded_name *name)
{
    struct recording_query *q = r->query;
    bool matches = (q->queue == NULL || strcmp(q->queue, name->queue) == 0) &&
                   (q->vhost == NULL || strcmp(q->vhost, name->vhost) == 0);
    if (matches && !r->has_match) {
        r->has_match = true;
        r->n_seen = 0;
        q->found = *name;
    }
    if (matches == r->has_match)
        note_queue(r, name);
    r->has_second_match = r->has_second_match || (matches && !same_queue(name, &q->found));
    return matches && !r->has_second_match;
}

static int refuse_choice(const struct recording_reader *r, const char *path)
{
    char list[400] = "";
    for (size_t i = 0, n = 0; i < r->n_seen && n < sizeof list; i++) {
        const struct recorded_name *s = &r->seen[i];
        int added = i == QUEUES_TOLD ? snprintf(list + n, sizeof list - n, " and more")
                                     : snprintf(list + n, sizeof list - n, "%s'%s' in vhost '%s'",
                                                i > 0 ? ", " : "", s->queue, s->vhost);
        n += (size_t)added;
    }
    if (r->has_match)
        return err_set(r->e, ERR_INVALID, "%s has several queues; choose one with %s: %s", path,
                       r->query->queue == NULL ? "--queue" : "--vhost", list);
    return err_set(r->e, ERR_INVALID, "%s has no such queue; it has %s", path, list);
}

/* ---- lines ---- */

static int skip(struct recording_reader *r, enum row_reason reason)
{
    return rows_skip(r->query->rows, reason, &r->place, r->e);
}

static int put(struct recording_reader *r, int column, struct json_scan value)
{
    char scratch[JSON_SCAN_TEXT_BYTES];
    int code = job_table_put(r->table, r->table->n - 1, column, text_at(value, scratch));
    if (code == ERR_INVALID)
        return err_set(r->e, code, "%s: %s has more than %d different values", r->place.file,
                       r->table->columns[column].name, TRACE_MAX_NAMES);
    return code < 0 ? no_memory(r) : 0;
}

static int put_fields(struct recording_reader *r, struct json_scan s)
{
    struct text raw;
    char name[FIELD_NAME_BYTES];
    int code = 0;
    for (bool more = s.p != NULL && json_scan_first_member(&s, &raw); more && code == 0;
         more = json_scan_next_member(&s, &raw)) {
        if (!name_at((struct json_scan){raw.p - 1, s.end}, name, sizeof name))
            continue;
        int column = job_table_column(r->table, text_of(name));
        if (column == ERR_INVALID)
            return err_set(r->e, column, "%s:%" PRIu64 ": more than %d different fields",
                           r->place.file, r->place.line, JOB_TABLE_MAX_COLUMNS - JOB_TABLE_FIELDS);
        code = column < 0 ? no_memory(r) : put(r, column, s);
    }
    return code;
}

static int take_arrival(struct recording_reader *r, const struct recorded_line *l, uint64_t id)
{
    struct recorded_name name;
    struct job_times times = {.duration_us = -1};
    if (!microseconds_at(l->at[AT], &times.arrival_us) ||
        !name_at(l->at[VHOST], name.vhost, sizeof name.vhost) ||
        !name_at(l->at[QUEUE], name.queue, sizeof name.queue))
        return skip(r, ROW_DAMAGED);
    if (!is_chosen(r, &name))
        return 0;
    if (buf_append(&r->ids, &id, sizeof id) < 0 || job_table_add(r->table, times) < 0)
        return no_memory(r);
    if (put(r, JOB_TABLE_PRODUCER, l->at[PRODUCER]) < 0 ||
        put(r, JOB_TABLE_KIND, l->at[KIND]) < 0 || put(r, JOB_TABLE_SIZE, l->at[SIZE]) < 0)
        return r->e->code;
    return put_fields(r, l->at[FIELDS]);
}

static int take_outcome(struct recording_reader *r, const struct recorded_line *l, uint64_t id)
{
    char scratch[JSON_SCAN_TEXT_BYTES];
    struct text word = text_at(l->at[OUTCOME], scratch);
    struct recorded_outcome o = {.id = id, .duration_us = -1};
    enum rank rank = text_is(word, "ok") ? SUCCEEDED : FAILED;
    if (word.n == 0)
        return skip(r, ROW_DAMAGED);
    if (text_is(word, "withdrawn"))
        rank = WITHDRAWN;
    else if (!microseconds_at(l->at[DURATION], &o.duration_us))
        return 0;
    o.order = (uint64_t)rank << RANK_SHIFT | r->outcomes.n / sizeof o;
    return buf_append(&r->outcomes, &o, sizeof o) < 0 ? no_memory(r) : 0;
}

static int take_line(struct recording_reader *r, struct text text)
{
    static const struct hash_seed seed = {1, 2};
    char scratch[JSON_SCAN_TEXT_BYTES];
    struct recorded_line l;
    double version;
    text.n -= text.n > 0 && text.p[text.n - 1] == '\r';
    if (text.n == 0)
        return 0;
    if (!split(text, &l) || !number_at(l.at[VERSION], &version) || version < 1)
        return skip(r, ROW_DAMAGED);
    if (version > RECORDING_VERSION)
        return err_set(r->e, ERR_MISMATCH,
                       "%s:%" PRIu64 ": the recording has version %g, and this harbinger reads "
                       "version %d; use a newer one",
                       r->place.file, r->place.line, version, RECORDING_VERSION);
    struct text id = text_at(l.at[ID], scratch);
    uint64_t hash = id.n > 0 ? hash_bytes(&seed, id.p, id.n) : 0;
    struct text event = text_at(l.at[EVENT], scratch);
    bool is_arrival = text_is(event, "arrival");
    if (event.n > 0 && !is_arrival && !text_is(event, "outcome"))
        return 0; /* a later release may add events */
    if (event.n == 0 || id.n == 0)
        return skip(r, ROW_DAMAGED);
    return is_arrival ? take_arrival(r, &l, hash) : take_outcome(r, &l, hash);
}

/* ---- files ---- */

static int take_input(struct recording_reader *r, struct input *in)
{
    uint64_t damage = 0; /* bytes so far of a line that is too long */
    r->place = (struct row_place){.file = input_name(in)};
    for (int code = 0; code == 0;) {
        const uint8_t *p;
        int64_t ahead = input_ahead(in, LINE_BYTES, &p, r->e);
        if (ahead < 0 || (ahead == 0 && damage == 0))
            return (int)ahead;
        size_t n = ahead < LINE_BYTES ? (size_t)ahead : LINE_BYTES;
        const uint8_t *end = n > 0 ? memchr(p, '\n', n) : NULL;
        if (end == NULL && n == LINE_BYTES) {
            input_skip(in, n);
            if ((damage += n) > LONGEST_DAMAGE)
                return err_set(r->e, ERR_INVALID,
                               "%s:%" PRIu64 ": the line has no end; this is not a recording",
                               r->place.file, r->place.line + 1);
            continue;
        }
        r->place.line++;
        if (end == NULL)
            return skip(r, ROW_CUT);
        struct text line = {(const char *)p, (size_t)(end - p)};
        code = damage > 0 ? skip(r, ROW_DAMAGED) : take_line(r, line);
        damage = 0;
        input_skip(in, line.n + 1);
    }
    return r->e->code;
}

static int take_file(struct recording_reader *r, const char *path)
{
    struct input *in;
    int code = input_open(&in, path, r->e);
    if (code < 0)
        return code;
    code = take_input(r, in);
    input_close(in);
    return code;
}

static bool ends_with(const char *name, const char *suffix)
{
    size_t n = strlen(name), k = strlen(suffix);
    return n > k && strcmp(name + n - k, suffix) == 0;
}

static int is_segment(const struct dirent *entry)
{
    return entry->d_name[0] != '.' &&
           (ends_with(entry->d_name, ".jsonl") || ends_with(entry->d_name, ".jsonl.gz"));
}

static int take_segment(struct recording_reader *r, const char *folder, const char *name)
{
    char path[PATH_MAX + NAME_MAX + 2];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    int code = take_file(r, path);
    bool was_pruned = code == ERR_SYSTEM && access(path, F_OK) < 0 && errno == ENOENT;
    return was_pruned ? 0 : code;
}

static int take_folder(struct recording_reader *r, const char *folder)
{
    struct dirent **list;
    int n = scandir(folder, &list, is_segment, alphasort), code = 0;
    if (n < 0)
        return err_set(r->e, ERR_SYSTEM, "%s: %s", folder, strerror(errno));
    if (n == 0)
        code = err_set(r->e, ERR_INVALID,
                       "%s has no file *.jsonl; name the folder of harbingerd's recorder.path",
                       folder);
    for (int i = 0; i < n; i++) {
        if (code == 0)
            code = take_segment(r, folder, list[i]->d_name);
        free(list[i]);
    }
    free((void *)list);
    return code;
}

/* ---- the join ---- */

static int by_id_and_order(const void *a, const void *b)
{
    const struct recorded_outcome *x = a, *y = b;
    if (x->id != y->id)
        return x->id < y->id ? -1 : 1;
    return (x->order > y->order) - (x->order < y->order);
}

static const struct recorded_outcome *first_with(const struct recorded_outcome *v, size_t n,
                                                 uint64_t id)
{
    size_t low = 0, high = n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (v[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low < n && v[low].id == id ? &v[low] : NULL;
}

/* A withdrawn job that has failed before is still one job, which its next arrival stands for. */
static enum rank rank_of(const struct recorded_outcome *first, const struct recorded_outcome *end)
{
    if (first == NULL)
        return NO_DURATION;
    enum rank rank = (enum rank)(first->order >> RANK_SHIFT);
    for (const struct recorded_outcome *o = first; rank == FAILED && o < end && o->id == first->id;
         o++)
        if (o->order >> RANK_SHIFT == WITHDRAWN)
            return WITHDRAWN;
    return rank;
}

static int join(struct recording_reader *r, const char *path)
{
    struct recorded_outcome *v = (void *)r->outcomes.p;
    const uint64_t *ids = (const void *)r->ids.p;
    size_t n = r->outcomes.n / sizeof *v;
    if (r->has_second_match || (!r->has_match && r->n_seen > 0))
        return refuse_choice(r, path);
    if (n > 0)
        qsort(v, n, sizeof *v, by_id_and_order);
    r->place = (struct row_place){.file = path};
    for (size_t row = 0; row < r->ids.n / sizeof *ids; row++) {
        const struct recorded_outcome *o = first_with(v, n, ids[row]);
        enum rank rank = rank_of(o, o != NULL ? v + n : NULL);
        if (o != NULL && rank <= FAILED) {
            r->table->rows[row].duration_us = o->duration_us;
            rows_take(r->query->rows);
        } else if (skip(r, rank == WITHDRAWN ? ROW_WITHDRAWN : ROW_NO_DURATION) < 0) {
            return r->e->code;
        }
    }
    return job_table_arrange(r->table, SIZE_MAX) < 0 ? no_memory(r) : 0;
}

static int finish(struct recording_reader *r, const char *path, int code)
{
    if (code == 0)
        code = join(r, path);
    buf_fini(&r->ids);
    buf_fini(&r->outcomes);
    return code;
}

bool recording_is_at(const char *path)
{
    struct stat st;
    struct input *in;
    struct err ignored;
    struct recorded_line l;
    const uint8_t *p;
    if (strcmp(path, "-") == 0 || stat(path, &st) < 0)
        return false;
    if (!S_ISREG(st.st_mode) || input_open(&in, path, &ignored) < 0)
        return S_ISDIR(st.st_mode);
    int64_t n = input_ahead(in, LINE_BYTES, &p, &ignored);
    const uint8_t *end = n > 0 ? memchr(p, '\n', (size_t)n) : NULL;
    end = end != NULL && end > p && end[-1] == '\r' ? end - 1 : end;
    bool is = end != NULL && end > p &&
              split((struct text){(const char *)p, (size_t)(end - p)}, &l) &&
              l.at[VERSION].p != NULL && l.at[EVENT].p != NULL && l.at[AT].p != NULL;
    input_close(in);
    return is;
}

int recording_read(const char *path, struct recording_query *q, struct job_table *out,
                   struct err *e)
{
    struct recording_reader r = {.query = q, .table = out, .e = e};
    struct stat st;
    bool is_folder = strcmp(path, "-") != 0 && stat(path, &st) == 0 && S_ISDIR(st.st_mode);
    return finish(&r, path, is_folder ? take_folder(&r, path) : take_file(&r, path));
}
