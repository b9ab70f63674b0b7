#include "core/pipeline/key_source.h"

#include "base/compiler.h"
#include "base/hash.h"
#include "base/num.h"
#include "core/pipeline/json_scan.h"
#include "core/pipeline/routing_key.h"
#include "core/pipeline/symfony.h"

#include <inttypes.h>
#include <stdio.h>

static_assert(JOB_SCRATCH_BYTES >= KEY_PART_BYTES, "a part fits");

#define NAME(literal)                \
    {                                \
        literal, sizeof(literal) - 1 \
    }

static const struct key_part nothing = {{NULL, 0}, {KEY_NONE, NULL}, false};

/* A shortened name is HEAD...TAIL~HASH. It leaves room in a key for the longest producer and a third part. */
enum { HEAD_BYTES = 56, TAIL_BYTES = 32, SHORTENED_BYTES = HEAD_BYTES + 3 + TAIL_BYTES + 9 };

struct search {
    const struct job *job;
    char *scratch;            /* the caller's */
    struct key_part too_long; /* the first text that is usable but for its length, in `shortened` */
    char shortened[SHORTENED_BYTES + 1];
    char decoded[KEY_LONGEST_NAME];
};

/* It runs for every job, so it leaves the buffers as they are. */
static void begin(struct search *s, const struct job *job, char *scratch)
{
    s->job = job;
    s->scratch = scratch;
    s->too_long = nothing;
}

static bool is_printable(struct text t)
{
    for (size_t i = 0; i < t.n; i++) {
        unsigned char c = (unsigned char)t.p[i];
        if (c < 0x20 || c == 0x7f)
            return false;
    }
    return true;
}

static bool usable(struct text t)
{
    return t.n > 0 && t.n <= KEY_PART_BYTES && is_printable(t);
}

static bool continues_character(char c)
{
    return ((unsigned char)c & 0xc0) == 0x80;
}

/* Snapshots store the result, and replicas exchange it, so neither its form nor the hash's seed may change. */
static struct text shorten(struct text t, char out[SHORTENED_BYTES + 1])
{
    size_t head = HEAD_BYTES, tail = TAIL_BYTES;
    while (head > 0 && continues_character(t.p[head]))
        head--;
    while (tail > 0 && continues_character(t.p[t.n - tail]))
        tail--;
    uint32_t hash = (uint32_t)hash_bytes(&(struct hash_seed){0, 0}, t.p, t.n);
    (void)snprintf(out, SHORTENED_BYTES + 1, "%.*s...%.*s~%08" PRIx32, (int)head, t.p, (int)tail,
                   t.p + t.n - tail, hash);
    return text_of(out);
}

static struct key_part part_of(struct search *s, struct text t, struct key_source source,
                               bool may_be_id)
{
    if (t.n > KEY_PART_BYTES && t.n <= KEY_LONGEST_NAME && s->too_long.text.n == 0 &&
        is_printable(t))
        s->too_long = (struct key_part){shorten(t, s->shortened), source, may_be_id};
    return usable(t) ? (struct key_part){t, source, may_be_id} : nothing;
}

static struct text text_at(struct search *s, struct json_scan value)
{
    return json_scan_long_text(value, s->decoded, sizeof s->decoded);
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
static struct key_part header_part(struct search *s, size_t rank, struct text value)
{
    const struct known_header *h = &known_headers[rank];
    if (value.p == NULL)
        value = s->job->header(s->job->message, h->name.p, s->scratch);
    const char *end =
        h->separator != 0 && value.n > 0 ? memchr(value.p, h->separator, value.n) : NULL;
    if (end != NULL)
        value.n = (size_t)(end - value.p);
    return part_of(s, value, (struct key_source){KEY_HEADER, h->name.p}, rank >= N_BEFORE_TYPE);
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

static struct key_part from_properties(struct search *s)
{
    struct text values[N_HEADERS] = {{NULL, 0}};
    unsigned present = collect_headers(s->job, values);
    struct key_part part = nothing;
    for (size_t rank = 0; rank < N_HEADERS && part.text.n == 0; rank++) {
        if (rank == N_BEFORE_TYPE)
            part = part_of(s, s->job->type, (struct key_source){KEY_TYPE, NULL}, false);
        if (part.text.n == 0 && (present & 1U << rank) != 0)
            part = header_part(s, rank, values[rank]);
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

static struct key_part field_part(struct search *s, size_t field, struct json_scan value)
{
    const struct known_field *f = &known_fields[field];
    struct text t = value.p != NULL ? text_at(s, value) : nothing.text;
    if (t.n > 0 && (t.p[0] == '{' || t.p[0] == '[') && !f->may_be_object)
        return nothing;
    return part_of(s, t, (struct key_source){KEY_JSON, f->name.p}, true);
}

/* The scan ends at the first framework's member, which usually precedes the job's arguments. The generic
 * member `type` counts only if there is no other. */
static struct key_part from_json(struct search *search)
{
    struct json_scan s = scan_body(search->job, KEY_AUTO_BODY_BYTES);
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
            struct key_part part = field_part(search, i, values[i]);
            if (part.text.n > 0)
                return part;
            values[i].p = NULL;
        }
    } while (++members < KEY_AUTO_MEMBERS && json_scan_next_member(&s, &name));
    return field_part(search, FIELD_TYPE, values[FIELD_TYPE]);
}

/* ---- all sources ---- */

static struct key_part from_routing_key(struct search *s)
{
    struct text kind = routing_key_without_ids(s->job->routing_key, s->decoded, sizeof s->decoded);
    return part_of(s, kind, (struct key_source){KEY_ROUTING_KEY, NULL}, true);
}

static struct key_part from_symfony(struct search *s)
{
    struct text class = symfony_message_class(s->job->body, s->decoded, sizeof s->decoded);
    return part_of(s, class, (struct key_source){KEY_SYMFONY, NULL}, false);
}

/* A routing key that only names the queue says nothing about the job. That is always so on the default
 * exchange. */
static bool routing_key_names_queue(const struct job *job)
{
    return job->exchange.n == 0 || text_equal(job->routing_key, job->queue) ||
           text_equal(job->routing_key, job->work_queue);
}

static struct key_part find_automatically(struct search *s)
{
    struct key_part part = from_properties(s);
    if (part.text.n == 0)
        part = from_json(s);
    if (part.text.n == 0)
        part = from_symfony(s);
    if (part.text.n == 0 && !routing_key_names_queue(s->job))
        part = from_routing_key(s);
    return part;
}

/* Returns the source's value as it is in the message. */
static struct text value_of(struct search *search, const struct key_source *source)
{
    const struct job *job = search->job;
    struct json_scan s;
    switch (source->kind) {
    case KEY_USER_ID: return job->user_id;
    case KEY_APP_ID: return job->app_id;
    case KEY_TYPE: return job->type;
    case KEY_HEADER: return job->header(job->message, source->name, search->scratch);
    case KEY_ROUTING_KEY: return job->routing_key;
    case KEY_EXCHANGE: return job->exchange;
    case KEY_JSON:
        s = scan_body(job, KEY_JSON_BODY_BYTES);
        if (json_scan_follow(&s, text_of(source->name)))
            return text_at(search, s);
        break;
    case KEY_NONE:
    case KEY_BODY:
    case KEY_SYMFONY:
    case KEY_AUTO: break;
    }
    return (struct text){NULL, 0};
}

static struct key_part find(struct search *s, const struct key_source *source)
{
    if (source->kind == KEY_AUTO)
        return find_automatically(s);
    if (source->kind == KEY_ROUTING_KEY)
        return from_routing_key(s);
    return part_of(s, value_of(s, source), *source, source->kind == KEY_JSON);
}

static struct key_part find_first(const struct key_source *sources, size_t n, const struct job *job,
                                  bool shortens, char *scratch)
{
    struct search s;
    struct key_part part = nothing;
    begin(&s, job, scratch);
    for (size_t i = 0; i < n && part.text.n == 0; i++)
        part = find(&s, &sources[i]);
    if (part.text.n == 0 && shortens)
        part = s.too_long;
    if (part.text.p == s.decoded || part.text.p == s.shortened)
        part.text.p = memcpy(scratch, part.text.p, part.text.n);
    return part;
}

struct key_part key_source_first(const struct key_source *sources, size_t n, const struct job *job,
                                 char scratch[JOB_SCRATCH_BYTES])
{
    return find_first(sources, n, job, false, scratch);
}

struct key_part key_source_label(const struct key_source *sources, size_t n, const struct job *job,
                                 char scratch[JOB_SCRATCH_BYTES])
{
    return find_first(sources, n, job, true, scratch);
}

bool key_source_size(const struct key_source *source, const struct job *job, double *out)
{
    if (source->kind == KEY_BODY) {
        *out = (double)job->body_bytes;
        return true;
    }
    char scratch[JOB_SCRATCH_BYTES];
    struct search s;
    begin(&s, job, scratch);
    struct text t = value_of(&s, source);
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
