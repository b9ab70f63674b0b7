#include "core/inventory/worker_status.h"

#include "base/num.h"
#include "base/utf8.h"
#include "core/pipeline/json_scan.h"

#define LONGEST_RUN_MS (365 * 86400e3)

/* ---- members ---- */

/* Returns the value as it is written, or {NULL, 0}. */
static struct text value_of(struct text object, const char *member)
{
    struct json_scan s = json_scan_start(object);
    return json_scan_follow(&s, text_of(member)) ? json_scan_whole(s) : (struct text){NULL, 0};
}

static struct text string_of(struct text object, const char *member, char *scratch, size_t size)
{
    struct text value = value_of(object, member);
    if (value.n < 2 || value.p[0] != '"')
        return (struct text){NULL, 0};
    return json_scan_unescape((struct text){value.p + 1, value.n - 2}, scratch, size);
}

void worker_status_name(struct text object, const char *member, char *out, size_t size)
{
    struct text name = string_of(object, member, out, size - 1);
    for (size_t i = 0; i < name.n; i++) {
        out[i] = name.p[i];
        if ((unsigned char)out[i] < ' ' || out[i] == '\x7f')
            out[i] = '?';
    }
    out[name.n] = '\0';
    utf8_repair(out, name.n);
}

double worker_status_number(struct text object, const char *member, double most)
{
    struct text value = value_of(object, member);
    double n;
    return value.n > 0 && num_parse_double(value.p, value.n, &n) == 0 && n >= 0 && n <= most ? n
                                                                                             : -1;
}

/* ---- the status ---- */

bool worker_job_identify(struct worker_job *job, struct text header)
{
    struct text key = id_cut_key(&header);
    return key.n > 0 && id_parse(header, &job->id) == 0 && key_parse(key, false, &job->key) == 0;
}

static bool read_job(struct text object, struct worker_job *job)
{
    char scratch[ID_PRINT_BYTES + KEY_PRINT_BYTES];
    double ms = worker_status_number(object, "running_ms", LONGEST_RUN_MS);
    if (ms < 0 || !worker_job_identify(job, string_of(object, "id", scratch, sizeof scratch)))
        return false;
    job->running_for = (mono_t)(ms * (double)MONO_MS);
    worker_status_name(object, "message_id", job->name, sizeof job->name);
    return true;
}

/* Returns whether the entry has the count. */
static bool add_count(struct text entry, const char *member, uint32_t *sum)
{
    double n = worker_status_number(entry, member, WORKER_MOST_SLOTS);
    if (n >= 0)
        *sum = (uint32_t)minimum(*sum + (uint64_t)n, WORKER_MOST_SLOTS);
    return n >= 0;
}

/* Several entries for one queue add up. */
static void read_entry(struct text entry, struct worker_status *out)
{
    struct worker_counts *c = &out->counts;
    (void)add_count(entry, "slots", &c->slots);
    if (!add_count(entry, "consumers", &c->consumers) && c->consumers < WORKER_MOST_SLOTS)
        c->consumers++;
    c->has_busy = add_count(entry, "busy", &c->busy) && (c->has_busy || !out->serves);
    c->has_prefetch =
        add_count(entry, "prefetch", &c->prefetch) && (c->has_prefetch || !out->serves);
    c->shares_time = text_is(value_of(entry, "shares_time"), "true");
    c->only_short = text_is(value_of(entry, "only"), "\"short\"");
    c->is_short = c->only_short && text_is(value_of(entry, "is_short"), "true");
    out->serves = true;
    struct json_scan s = json_scan_start(value_of(entry, "running"));
    for (bool more = json_scan_first_element(&s); more && out->n_jobs < WORKER_STATUS_JOBS;
         more = json_scan_next_element(&s))
        out->n_jobs += read_job(json_scan_whole(s), &out->jobs[out->n_jobs]);
}

/* Returns false if it is no status. Otherwise *queues is the position of their list. */
static bool open_status(struct text json, char name[WORKER_NAME_BYTES], struct json_scan *queues)
{
    if (json.n > WORKER_STATUS_BYTES)
        return false;
    *queues = json_scan_start(value_of(json, "queues"));
    worker_status_name(json, "name", name, WORKER_NAME_BYTES);
    return name[0] != '\0' && json_scan_peek(queues) == '[';
}

bool worker_status_queues(struct text json, char name[WORKER_NAME_BYTES],
                          void (*each)(void *ctx, struct text queue), void *ctx)
{
    struct json_scan s;
    if (!open_status(json, name, &s))
        return false;
    for (bool more = json_scan_first_element(&s); more; more = json_scan_next_element(&s)) {
        char scratch[WORKER_NAME_BYTES];
        struct text queue = string_of(json_scan_whole(s), "queue", scratch, sizeof scratch);
        if (queue.n > 0)
            each(ctx, queue);
    }
    return true;
}

bool worker_status_read(struct text json, struct worker_queue queue, struct worker_status *out)
{
    struct json_scan s;
    if (!open_status(json, out->name, &s))
        return false;
    out->serves = false;
    out->counts = (struct worker_counts){0};
    out->n_jobs = 0;
    for (bool more = json_scan_first_element(&s); more; more = json_scan_next_element(&s)) {
        char scratch[WORKER_NAME_BYTES];
        struct text entry = json_scan_whole(s);
        struct text name = string_of(entry, "queue", scratch, sizeof scratch);
        if (name.n > 0 && (text_is(name, queue.intake) || text_is(name, queue.work)))
            read_entry(entry, out);
        else
            (void)add_count(entry, "busy", &out->counts.busy_elsewhere);
    }
    out->rests = out->serves && out->counts.busy == 0 && out->n_jobs == 0 &&
                 text_is(value_of(json, "rests"), "true");
    return true;
}
