#include "core/pipeline/recording.h"

#include "base/utf8.h"

enum { ESCAPED = 6 }; /* the most bytes that stand for one */

static_assert(RECORDING_LINE_BYTES >=
                  512 + ESCAPED * (2 * RECORDING_NAME_BYTES + KEY_MAX_BYTES) +
                      RECORDING_MAX_FIELDS *
                          (32 + ESCAPED * (RECORDING_NAME_BYTES + KEY_PART_BYTES)),
              "the longest line fits");

static const char hex[] = "0123456789abcdef";

/* Each put function writes at `p` and returns the position after what it wrote. */

static char *put(char *p, const char *bytes, size_t n)
{
    memcpy(p, bytes, n);
    return p + n;
}

#define PUT(p, literal) put(p, literal, sizeof(literal) - 1)

static char *put_hex(char *p, uint64_t v)
{
    unsigned n = v != 0 ? (unsigned)(67 - __builtin_clzll(v)) / 4 : 1;
    for (unsigned i = n; i-- > 0; v >>= 4)
        p[i] = hex[v & 15];
    return p + n;
}

static char *put_decimal(char *p, uint64_t v)
{
    char digits[20];
    size_t at = sizeof digits;
    do
        digits[--at] = (char)('0' + v % 10);
    while ((v /= 10) != 0);
    return put(p, digits + at, sizeof digits - at);
}

static char *put_us_as_ms(char *p, int64_t signed_us)
{
    uint64_t us = signed_us > 0 ? (uint64_t)signed_us : 0;
    p = put_decimal(p, us / 1000);
    *p++ = '.';
    *p++ = (char)('0' + us / 100 % 10);
    *p++ = (char)('0' + us / 10 % 10);
    *p++ = (char)('0' + us % 10);
    return p;
}

static char *put_ms(char *p, double ms)
{
    return ms >= 0 && ms < 1e15 ? put_us_as_ms(p, (int64_t)(ms * 1000 + 0.5)) : PUT(p, "null");
}

/* JSON cannot hold a byte that is not UTF-8, so it becomes '?'. */
static char *put_escaped(char *p, struct text t)
{
    for (size_t i = 0; i < t.n; i++) {
        unsigned char c = (unsigned char)t.p[i];
        if (c >= 0x80) {
            size_t n = utf8_bytes(t.p + i, t.n - i);
            p = n > 0 ? put(p, t.p + i, n) : PUT(p, "?");
            i += n > 0 ? n - 1 : 0;
        } else if (c < 0x20) {
            p = PUT(p, "\\u00");
            *p++ = hex[c >> 4];
            *p++ = hex[c & 15];
        } else {
            if (c == '"' || c == '\\')
                *p++ = '\\';
            *p++ = (char)c;
        }
    }
    return p;
}

static size_t count_digits(struct text t, size_t from)
{
    size_t at = from;
    while (at < t.n && t.p[at] >= '0' && t.p[at] <= '9')
        at++;
    return at - from;
}

/* Whether the text is a JSON number that every reader takes without rounding it. "007" is not. */
static bool is_plain_number(struct text t)
{
    size_t at = t.p[0] == '-', whole = count_digits(t, at);
    if (t.n > 15 || whole == 0 || (whole > 1 && t.p[at] == '0'))
        return false;
    at += whole;
    return at == t.n || (t.p[at] == '.' && at + 1 < t.n && at + 1 + count_digits(t, at + 1) == t.n);
}

static char *put_value(char *p, struct text t)
{
    if (is_plain_number(t))
        return put(p, t.p, t.n);
    *p++ = '"';
    p = put_escaped(p, t);
    *p++ = '"';
    return p;
}

/* ---- the layout ---- */

static char *put_name(char *p, const char *name)
{
    return put_escaped(p,
                       (struct text){name, name != NULL ? strnlen(name, RECORDING_NAME_BYTES) : 0});
}

static bool has_field(const struct recording_layout *l, const struct key_source *s)
{
    for (size_t i = 0; i < l->n_fields; i++) {
        const struct key_source *known = &l->fields[i].source;
        if (known->kind == s->kind && text_is(text_of(known->name), s->name))
            return true;
    }
    return false;
}

int recording_layout_set(struct recording_layout *l, const char *vhost, const char *queue,
                         const struct key_source *fields, size_t n)
{
    char text[RECORDING_LINE_BYTES];
    recording_layout_fini(l);
    char *p = put_name(PUT(text, ",\"vhost\":\""), vhost);
    p = put_name(PUT(p, "\",\"queue\":\""), queue);
    l->queue_end = (size_t)(p - text);
    for (const struct key_source *s = fields; s < fields + n; s++) {
        if (s->kind == KEY_NONE || s->kind == KEY_BODY || has_field(l, s) ||
            l->n_fields == RECORDING_MAX_FIELDS)
            continue;
        p = put_name(PUT(p, "\""), key_source_word(s->kind));
        p = PUT(put_name(p, s->name), "\":");
        l->fields[l->n_fields].source = *s;
        l->fields[l->n_fields++].name_end = (size_t)(p - text);
    }
    int r = buf_append(&l->text, text, (size_t)(p - text));
    if (r < 0)
        recording_layout_fini(l);
    return r;
}

void recording_layout_fini(struct recording_layout *l)
{
    buf_fini(&l->text);
    *l = (struct recording_layout){0};
}

/* ---- lines ---- */

static char *put_id_and_time(char *p, struct job_listener_id id, int64_t at_us)
{
    p = put_hex(p, id.instance);
    *p++ = '-';
    p = put_hex(p, id.number);
    return put_us_as_ms(PUT(p, "\",\"at_ms\":"), at_us);
}

/* A field has the text that it would have as a part of a key, so that a recording can tell how such keys would do. */
static char *put_fields(char *p, const struct recording_layout *l, const struct job *job)
{
    const char *start = p;
    for (size_t i = 0; i < l->n_fields; i++) {
        char scratch[JOB_SCRATCH_BYTES];
        struct text value = key_source_first(&l->fields[i].source, 1, job, scratch).text;
        size_t from = i > 0 ? l->fields[i - 1].name_end : l->queue_end;
        if (value.n == 0)
            continue;
        if (p != start)
            *p++ = ',';
        p = put_value(put(p, l->text.p + from, l->fields[i].name_end - from), value);
    }
    return p;
}

size_t recording_print_arrival(const struct recording_layout *l, struct job_listener_id id,
                               const struct job *job, const struct decision *decision,
                               int64_t at_us, char out[RECORDING_LINE_BYTES])
{
    struct text key = {decision->key.raw, decision->key.n};
    const struct hb_prediction *prediction = &decision->prediction;
    char *p = put_id_and_time(PUT(out, "{\"v\":1,\"event\":\"arrival\",\"id\":\""), id, at_us);
    p = put(p, l->text.p, l->queue_end);
    p = put_escaped(PUT(p, "\",\"producer\":\""), key_cut_part(&key));
    p = put_escaped(PUT(p, "\",\"kind\":\""), key_cut_part(&key));
    p = put_decimal(PUT(p, "\",\"size\":"), job->body_bytes);
    p = put_ms(PUT(p, ",\"estimate_ms\":"),
               prediction->has_estimate ? prediction->estimate_ms : -1);
    p = put_fields(PUT(p, ",\"fields\":{"), l, job);
    return (size_t)(PUT(p, "}}\n") - out);
}

size_t recording_print_outcome(struct job_listener_id id, enum job_listener_outcome outcome,
                               double duration_ms, int64_t at_us, char out[RECORDING_LINE_BYTES])
{
    static const char *const words[] = {[JOB_LISTENER_OK] = "ok",
                                        [JOB_LISTENER_ERROR] = "error",
                                        [JOB_LISTENER_TIMEOUT] = "timeout",
                                        [JOB_LISTENER_DEAD] = "dead",
                                        [JOB_LISTENER_WITHDRAWN] = "withdrawn"};
    char *p = put_id_and_time(PUT(out, "{\"v\":1,\"event\":\"outcome\",\"id\":\""), id, at_us);
    p = put(PUT(p, ",\"outcome\":\""), words[outcome], strlen(words[outcome]));
    p = put_ms(PUT(p, "\",\"duration_ms\":"), duration_ms);
    return (size_t)(PUT(p, "}\n") - out);
}
