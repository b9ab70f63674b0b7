#include "core/pipeline/key_source.h"

#include "base/compiler.h"
#include "base/num.h"
#include "core/pipeline/json_scan.h"
#include "core/pipeline/routing_key.h"
#include "core/pipeline/symfony.h"

_Static_assert(JOB_SCRATCH_BYTES >= JSON_SCAN_TEXT_BYTES, "a JSON string fits");
_Static_assert(JOB_SCRATCH_BYTES >= ROUTING_KEY_KIND_BYTES, "a routing key fits");
_Static_assert(JOB_SCRATCH_BYTES >= SYMFONY_CLASS_BYTES, "a class name fits");

#define NAME(literal)                \
    {                                \
        literal, sizeof(literal) - 1 \
    }

static const struct key_part nothing = {{NULL, 0}, {KEY_NONE, NULL}, false};

static bool usable(struct text t)
{
    if (t.n == 0 || t.n > KEY_PART_BYTES)
        return false;
    for (size_t i = 0; i < t.n; i++) {
        unsigned char c = (unsigned char)t.p[i];
        if (c < 0x20 || c == 0x7f)
            return false;
    }
    return true;
}

static struct key_part part_of(struct text t, enum key_source_kind kind, const char *name,
                               bool may_be_id)
{
    return usable(t) ? (struct key_part){t, {kind, name}, may_be_id} : nothing;
}

static struct json_scan scan_body(const struct job *job, size_t limit)
{
    return json_scan_start((struct text){job->body.p, minimum(job->body.n, limit)});
}

/* ---- KEY_AUTO: headers ---- */

/* In order of preference. The property `type` ranks after the first N_BEFORE_TYPE. */
static const struct known_header {
    struct text name;
    char separator; /* the value is a list, and its first element is the kind */
} known_headers[] = {
    {NAME("job_type"), 0},
    {NAME("task"), 0},             /* Celery */
    {NAME("__TypeId__"), 0},       /* Spring AMQP */
    {NAME("type"), 0},             /* Symfony Messenger with the JSON serializer */
    {NAME("MT-MessageType"), ';'}, /* MassTransit */
    {NAME("rbs2-msg-type"), 0},    /* Rebus */
    {NAME("task_name"), 0},        /* Taskiq */
    {NAME("cloudEvents:type"), 0},
    {NAME("cloudEvents_type"), 0},
};

enum { N_BEFORE_TYPE = 2, N_HEADERS = ARRAY_SIZE(known_headers) };

/* `value` is absent if the header is not a text, or if the job has no next_header. */
static struct key_part header_part(const struct job *job, size_t rank, struct text value,
                                   char *scratch)
{
    const struct known_header *h = &known_headers[rank];
    if (value.p == NULL)
        value = job->header(job->message, h->name.p, scratch);
    const char *end =
        h->separator != 0 && value.n > 0 ? memchr(value.p, h->separator, value.n) : NULL;
    if (end != NULL)
        value.n = (size_t)(end - value.p);
    return part_of(value, KEY_HEADER, h->name.p, rank >= N_BEFORE_TYPE);
}

/* Walks the job's headers once. Returns one bit for each known header that may be present. */
static unsigned collect_headers(const struct job *job, struct text values[N_HEADERS])
{
    struct text name, value;
    unsigned present = 0;
    if (job->next_header == NULL)
        return (1U << N_HEADERS) - 1;
    for (size_t at = 0; job->next_header(job->message, &at, &name, &value);) {
        size_t rank = 0;
        while (rank < N_HEADERS && !text_equal(name, known_headers[rank].name))
            rank++;
        if (rank == N_HEADERS || (present & 1U << rank) != 0)
            continue;
        present |= 1U << rank;
        values[rank] = value;
        if (rank == 0 && usable(value))
            break;
    }
    return present;
}

static struct key_part from_properties(const struct job *job, char *scratch)
{
    struct text values[N_HEADERS] = {{NULL, 0}};
    unsigned present = collect_headers(job, values);
    struct key_part part = nothing;
    for (size_t rank = 0; rank < N_HEADERS && part.text.n == 0; rank++) {
        if (rank == N_BEFORE_TYPE)
            part = part_of(job->type, KEY_TYPE, NULL, false);
        if (part.text.n == 0 && (present & 1U << rank) != 0)
            part = header_part(job, rank, values[rank], scratch);
    }
    return part;
}

/* ---- KEY_AUTO: the body ---- */

/* Ordinary data has members such as `name` too, often with personal values. Such a member counts only together
 * with a second one that the framework always sends. */
static const struct known_field {
    struct text name, companion;
    bool may_be_object;
} known_fields[] = {
    {.name = NAME("actor_name")},                            /* Dramatiq */
    {.name = NAME("pattern"), .may_be_object = true},        /* NestJS */
    {.name = NAME("messageType")},                           /* MassTransit */
    {.name = NAME("job_class")},                             /* Active Job */
    {.name = NAME("displayName"), .companion = NAME("job")}, /* Laravel */
    {.name = NAME("Name"), .companion = NAME("UUID")},       /* Machinery */
    {.name = NAME("name"), .companion = NAME("UUID")},       /* Machinery, with JSON tags */
    {.name = NAME("type")},                                  /* CloudEvents; must stay last */
};

enum { N_FIELDS = ARRAY_SIZE(known_fields), FIELD_TYPE = N_FIELDS - 1 };

static struct key_part field_part(size_t field, struct json_scan value, char *scratch)
{
    const struct known_field *f = &known_fields[field];
    struct text t = value.p != NULL ? json_scan_text(value, scratch) : nothing.text;
    if (t.n > 0 && (t.p[0] == '{' || t.p[0] == '[') && !f->may_be_object)
        return nothing;
    return part_of(t, KEY_JSON, f->name.p, true);
}

/* The scan ends at the first framework's member, which usually precedes the job's arguments. The generic
 * member `type` counts only if there is no other. */
static struct key_part from_json(const struct job *job, char *scratch)
{
    struct json_scan s = scan_body(job, KEY_AUTO_BODY_BYTES);
    struct text name;
    if (!json_scan_first_member(&s, &name))
        return nothing;
    struct json_scan values[N_FIELDS] = {{NULL, NULL}};
    bool accompanied[N_FIELDS] = {false};
    unsigned members = 0;
    do {
        for (size_t i = 0; i < N_FIELDS; i++) {
            const struct known_field *f = &known_fields[i];
            if (text_equal(name, f->name))
                values[i] = s;
            else if (f->companion.n > 0 && text_equal(name, f->companion))
                accompanied[i] = true;
            else
                continue;
            if (i == FIELD_TYPE || (f->companion.n > 0 && !accompanied[i]))
                continue;
            struct key_part part = field_part(i, values[i], scratch);
            if (part.text.n > 0)
                return part;
            values[i].p = NULL;
        }
    } while (++members < KEY_AUTO_MEMBERS && json_scan_next_member(&s, &name));
    return field_part(FIELD_TYPE, values[FIELD_TYPE], scratch);
}

/* ---- all sources ---- */

static struct key_part from_routing_key(const struct job *job, char *scratch)
{
    return part_of(routing_key_without_ids(job->routing_key, scratch), KEY_ROUTING_KEY, NULL, true);
}

/* A routing key that only names the queue says nothing about the job. That is always so on the default
 * exchange. */
static bool routing_key_names_queue(const struct job *job)
{
    return job->exchange.n == 0 || text_equal(job->routing_key, job->queue) ||
           text_equal(job->routing_key, job->work_queue);
}

static struct key_part find_automatically(const struct job *job, char *scratch)
{
    struct key_part part = from_properties(job, scratch);
    if (part.text.n == 0)
        part = from_json(job, scratch);
    if (part.text.n == 0)
        part = part_of(symfony_message_class(job->body, scratch), KEY_SYMFONY, NULL, false);
    if (part.text.n == 0 && !routing_key_names_queue(job))
        part = from_routing_key(job, scratch);
    return part;
}

/* Returns the source's value as it is in the message. */
static struct text value_of(const struct key_source *source, const struct job *job, char *scratch)
{
    struct json_scan s;
    switch (source->kind) {
    case KEY_USER_ID: return job->user_id;
    case KEY_APP_ID: return job->app_id;
    case KEY_TYPE: return job->type;
    case KEY_HEADER: return job->header(job->message, source->name, scratch);
    case KEY_ROUTING_KEY: return job->routing_key;
    case KEY_EXCHANGE: return job->exchange;
    case KEY_JSON:
        s = scan_body(job, KEY_JSON_BODY_BYTES);
        if (json_scan_follow(&s, text_of(source->name)))
            return json_scan_text(s, scratch);
        break;
    case KEY_NONE:
    case KEY_BODY:
    case KEY_SYMFONY:
    case KEY_AUTO: break;
    }
    return (struct text){NULL, 0};
}

struct key_part key_source_first(const struct key_source *sources, size_t n, const struct job *job,
                                 char scratch[JOB_SCRATCH_BYTES])
{
    struct key_part part = nothing;
    for (const struct key_source *s = sources; s < sources + n && part.text.n == 0; s++) {
        if (s->kind == KEY_AUTO)
            part = find_automatically(job, scratch);
        else if (s->kind == KEY_ROUTING_KEY)
            part = from_routing_key(job, scratch);
        else
            part = part_of(value_of(s, job, scratch), s->kind, s->name, s->kind == KEY_JSON);
    }
    return part;
}

bool key_source_size(const struct key_source *source, const struct job *job, double *out)
{
    if (source->kind == KEY_BODY) {
        *out = (double)job->body_bytes;
        return true;
    }
    char scratch[JOB_SCRATCH_BYTES];
    struct text t = value_of(source, job, scratch);
    return t.n <= 32 && num_parse_double(t.p, t.n, out) == 0 && *out >= 0;
}

const char *key_source_word(enum key_source_kind kind)
{
    static const char *const words[] = {
        [KEY_NONE] = "none",         [KEY_USER_ID] = "user_id",
        [KEY_APP_ID] = "app_id",     [KEY_TYPE] = "type",
        [KEY_BODY] = "body",         [KEY_HEADER] = "header:",
        [KEY_JSON] = "json:",        [KEY_ROUTING_KEY] = "routing_key",
        [KEY_EXCHANGE] = "exchange", [KEY_SYMFONY] = "symfony",
        [KEY_AUTO] = "auto",
    };
    return words[kind];
}
