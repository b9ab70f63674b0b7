#include "lab/trace/job_line.h"

#include "base/hash.h"
#include "base/num.h"
#include "lab/trace/detect.h"
#include "lab/trace/log_record.h"
#include "lab/trace/wrapper.h"

#include <math.h>

enum { LINE_BYTES = 1024 }; /* the rest of a line is a result or an exception */
enum { JSON_DEPTH = 200 };

/* The messages, in the notation of pattern.h and without double quotes. The match that begins first in a line counts,
 * and of two that begin together, the upper one. A JSON record's context follows its message, with sorted members. */
static const struct {
    enum job_logger logger;
    enum job_event event;
    const char *pattern;
} messages[] = {
    {LOGGER_CELERY, JOB_LINE_BEGAN, "Task %n[%i] received"},
    {LOGGER_CELERY, JOB_LINE_BEGAN, "Received task: %n[%i]"}, /* Celery 4 */
    {LOGGER_CELERY, JOB_LINE_SUCCEEDED, "Task %n[%i] succeeded in %ss"},
    {LOGGER_CELERY, JOB_LINE_RETRIED, "Task %n[%i] retry: (Retry in %ss|)"},
    {LOGGER_CELERY, JOB_LINE_FAILED, "Task %n[%i] (raised |INTERNAL ERROR|ignored|reject)"},
    {LOGGER_CELERY, JOB_LINE_KILLED, "Hard time limit \\(%ss\\) exceeded for %n[%i]"},
    {LOGGER_CELERY, JOB_LINE_DISCARDED, "Discarding revoked task: %n[%i]"},

    /* Monolog fills in {class} only if it has a PsrLogMessageProcessor. A message's id is logged only at its end, if at all. */
    {LOGGER_SYMFONY, JOB_LINE_BEGAN, "Received message ({class} *class:%n|%n( {| [|$))"},
    {LOGGER_SYMFONY, JOB_LINE_SUCCEEDED, "%n was handled successfully \\(ack"},
    {LOGGER_SYMFONY, JOB_LINE_SUCCEEDED, "{class} was handled successfully \\(ack*class:%n"},
    {LOGGER_SYMFONY, JOB_LINE_FAILED,
     "Error thrown while handling message ({class}. *{class:%n|%n. )"},

    {LOGGER_LARAVEL_8, JOB_LINE_BEGAN, ":##]([%i]|) Processing: %n"},
    {LOGGER_LARAVEL_8, JOB_LINE_SUCCEEDED, ":##]([%i]|) Processed: %n"},
    {LOGGER_LARAVEL_8, JOB_LINE_FAILED, ":##]([%i]|) Failed: %n"},
    /* Since Laravel 9, the name follows the time. The time of a prefix, and the scheduler's lines, look the same. */
    {LOGGER_LARAVEL, JOB_LINE_NONE, "##:##:## (*##:##:## |Running [)"},
    {LOGGER_LARAVEL, JOB_LINE_BEGAN, "##:##:## %n *RUNNING$"},
    {LOGGER_LARAVEL, JOB_LINE_SUCCEEDED, "##:##:## %n *%d( #*MB|) DONE$"},
    {LOGGER_LARAVEL, JOB_LINE_FAILED, "##:##:## %n *%d( #*MB|) FAIL$"},

    /* Sidekiq 5; then 6 and 7, and 8, which has the level in front; then JSON. A failure has a duration like a success. */
    {LOGGER_SIDEKIQ, JOB_LINE_BEGAN, "%n JID-* INFO: start$"},
    {LOGGER_SIDEKIQ, JOB_LINE_SUCCEEDED, "%n JID-* INFO: (done|fail): %s sec"},
    {LOGGER_SIDEKIQ, JOB_LINE_BEGAN, "class=%n( *|): start$"},
    {LOGGER_SIDEKIQ, JOB_LINE_SUCCEEDED, "class=%n *elapsed=%s( *|): (done|fail)$"},
    {LOGGER_SIDEKIQ, JOB_LINE_BEGAN, "start {*class:%n,*jid:"},
    {LOGGER_SIDEKIQ, JOB_LINE_SUCCEEDED, "(done|fail) {*class:%n,*elapsed:%s,*jid:"},

    {LOGGER_ACTIVE_JOB, JOB_LINE_BEGAN, "Performing %n \\(Job ID: "},
    {LOGGER_ACTIVE_JOB, JOB_LINE_SUCCEEDED, "Performed %n \\(Job ID: *\\) in %d"},
    {LOGGER_ACTIVE_JOB, JOB_LINE_FAILED, "Error performing %n \\(Job ID: *\\) in %d"},
};

/* What the wrappers around a line have told, and who gets the result. */
struct line_reading {
    int (*take)(void *ctx, const struct job_line *l);
    void *ctx;
    int depth;
    struct job_line line;
    json_t *context; /* of the innermost JSON record */
};

/* Appends the text without colour codes, the NUL bytes that log rotation leaves, and JSON's quoting. A no-break space
 * becomes a plain one. Returns the new length. */
static size_t add_plain(struct text line, char *out, size_t n)
{
    for (size_t i = 0; i < line.n && n < LINE_BYTES; i++) {
        char next = i + 1 < line.n ? line.p[i + 1] : '\0';
        if (line.p[i] == '\033' && next == '[') {
            for (i += 2; i < line.n && line.p[i] < '@';)
                i++;
        } else if (line.p[i] == '\xc2' && next == '\xa0') {
            out[n++] = ' ';
            i++;
        } else if (line.p[i] != '\0' && line.p[i] != '"') {
            out[n++] = line.p[i];
            i += line.p[i] == '\\' && next == '\\';
        }
    }
    return n;
}

/* Whether a message begins at the front. Most patterns begin with a letter, which rules them out quickly. */
static bool match_message(struct text t, struct job_line *out)
{
    out->parts = (struct pattern_parts){.id = {"", 0}, .us = (double)NAN};
    for (size_t i = 0; t.n > 0 && i < ARRAY_SIZE(messages); i++) {
        const char *p = messages[i].pattern;
        if ((text_is_alnum(*p) && *p != *t.p) || !pattern_match(p, t, &out->parts))
            continue;
        out->logger = messages[i].logger;
        out->event = messages[i].event;
        return out->event != JOB_LINE_NONE;
    }
    return false;
}

/* Finds the message, and before it the first of the times that tell most. */
static bool find_message(struct text line, struct job_line *out)
{
    struct log_time own = {0};
    for (size_t i = 0; i < line.n; i++) {
        struct text t = value_after(line, i), rest = t;
        if (i > 0 && text_is_alnum(t.p[-1]) && text_is_alnum(*t.p))
            continue;
        struct log_time time = log_time_take(&rest);
        /* In Celery's default format, "[TIME: LEVEL/PROCESS] ", only the message that follows is the worker's own. */
        struct pattern_parts head;
        bool has_head = time.kind == LOG_TIME_FULL && pattern_match(": %n/%i] ", rest, &head);
        own = has_head || time.kind > own.kind ? time : own;
        if (has_head) {
            out->process = head.id;
            t = head.rest;
        }
        if (match_message(t, out)) {
            out->time = own.kind >= out->time.kind ? own : out->time;
            return true;
        }
        if (has_head)
            break;
    }
    return false;
}

static int read_bare(struct line_reading *r, struct text line)
{
    char plain[LINE_BYTES], context[LINE_BYTES] = " ";
    (void)json_dumpb(r->context, context + 1, sizeof context - 2, JSON_COMPACT | JSON_SORT_KEYS);
    size_t n = add_plain(text_of(context), plain, add_plain(line, plain, 0));
    r->line.text = value_trim((struct text){plain, n});
    return find_message(r->line.text, &r->line) ? r->take(r->ctx, &r->line) : 0;
}

/* NOLINTBEGIN(misc-no-recursion): through at most WRAPPERS_MAX wrappers, and JSON_DEPTH levels in each */

static int read_lines(const struct line_reading *outer, struct text lines);

/* Reads every string in JSON of an unknown layout. A time applies to the values that follow it in its object or array. */
static int read_strings(struct line_reading *outer, json_t *value, int depth)
{
    if (json_is_string(value)) {
        struct text t = {json_string_value(value), json_string_length(value)}, rest = t;
        struct log_time time = log_time_take(&rest);
        if (time.kind > outer->line.time.kind)
            outer->line.time = time;
        return read_lines(outer, t);
    }
    if (depth == JSON_DEPTH)
        return 0;
    struct line_reading r = *outer;
    struct log_time time = log_time_of_json(json_array_get(value, 0));
    json_t *line = log_record_line(value, &time, &r.context);
    r.line.time = time.kind >= r.line.time.kind ? time : r.line.time;
    r.line.source += log_record_source(value);
    if (line != NULL)
        return read_strings(&r, line, depth + 1);
    int code = 0;
    for (size_t i = 0; code == 0 && i < json_array_size(value); i++)
        code = read_strings(&r, json_array_get(value, i), depth + 1);
    for (void *i = json_object_iter(value); code == 0 && i != NULL;
         i = json_object_iter_next(value, i))
        code = read_strings(&r, json_object_iter_value(i), depth + 1);
    return code;
}

static int read_unwrapped(struct line_reading *r, struct text line)
{
    struct pattern_parts parts;
    json_t *all = NULL;
    if (r->depth <= WRAPPERS_MAX && pattern_match("({|[(\"|{|[))", line, &parts))
        all = json_loadb(line.p, line.n, JSON_ALLOW_NUL, NULL);
    int code = all != NULL ? read_strings(r, all, 0) : read_bare(r, line);
    json_decref(all);
    return code;
}

/* A JSON string may hold several lines. */
static int read_lines(const struct line_reading *outer, struct text lines)
{
    int code = 0;
    for (struct text line; code == 0 && detect_next_line(&lines, &line);) {
        struct line_reading r = *outer;
        struct wrapped inner;
        enum wrapper w = r.depth++ < WRAPPERS_MAX ? WRAPPER_STRING : WRAPPER_NONE;
        while (w < WRAPPER_NONE && (w == WRAPPER_LEVEL || !wrapper_open(w, line, &inner)))
            w++;
        if (w == WRAPPER_NONE) {
            code = read_unwrapped(&r, line);
            continue;
        }
        r.line.time = inner.time.kind >= r.line.time.kind ? inner.time : r.line.time;
        if (inner.source.n > 0)
            r.line.source =
                hash_bytes(&(struct hash_seed){r.line.source, 0}, inner.source.p, inner.source.n);
        r.line.source += log_record_source(inner.json);
        r.context = inner.context;
        code = read_lines(&r, inner.line);
        json_decref(inner.json);
    }
    return code;
}

/* NOLINTEND(misc-no-recursion) */

int job_lines_read(struct text lines, int (*take)(void *ctx, const struct job_line *l), void *ctx)
{
    return read_lines(&(struct line_reading){.take = take, .ctx = ctx}, lines);
}

/* `by_kind` has the loggers for each kind of time. A failure proves nothing, because records of jobs quote it. */
static int note_logger(void *by_kind, const struct job_line *l)
{
    for (unsigned kind = 0; kind <= l->time.kind && l->event != JOB_LINE_FAILED; kind++)
        ((unsigned *)by_kind)[kind] |= 1U << l->logger;
    return 0;
}

unsigned job_lines_loggers(struct text sample, enum log_time_kind least)
{
    unsigned by_kind[LOG_TIME_FULL + 1] = {0};
    (void)job_lines_read(sample, note_logger, by_kind);
    return by_kind[least];
}
