#include "lab/trace/celery_line.h"

#include "base/date.h"
#include "base/num.h"
#include "lab/trace/value.h"
#include "lab/trace/wrapper.h"

enum { DATE_BYTES = sizeof "2026-12-01 11:39:30" - 1 };

/* Takes the text up to `end`, and that too. */
static bool take_until(struct text *t, const char *end, struct text *out)
{
    const char *p = memmem(t->p, t->n, end, strlen(end));
    if (p == NULL)
        return false;
    *out = (struct text){t->p, (size_t)(p - t->p)};
    *t = (struct text){p, t->n - out->n};
    return value_take(t, end);
}

/* Drops colour codes, and the NUL bytes that log rotation leaves. A no-break space becomes a plain one. */
static struct text plain_of(struct text line, char *out)
{
    size_t n = 0;
    for (size_t i = 0; i < line.n && n < CELERY_LINE_BYTES; i++) {
        char next = i + 1 < line.n ? line.p[i + 1] : '\0';
        if (line.p[i] == '\033' && next == '[') {
            for (i += 2; i < line.n && line.p[i] < '@';)
                i++;
        } else if (line.p[i] == '\xc2' && next == '\xa0') {
            out[n++] = ' ';
            i++;
        } else if (line.p[i] != '\0') {
            out[n++] = line.p[i];
        }
    }
    return (struct text){out, n};
}

/* Takes a timestamp such as "2026-12-01 11:39:30,123" off the front. */
static bool take_time(struct text *t, int64_t *out)
{
    if (t->n < DATE_BYTES || t->p[4] != '-' || t->p[13] != ':')
        return false;
    size_t n = DATE_BYTES;
    while (n < t->n && strchr("0123456789.,:+-Z", t->p[n]) != NULL)
        n++;
    while (n > DATE_BYTES && strchr(".,:-", t->p[n - 1]) != NULL)
        n--;
    if (date_parse((struct text){t->p, n}, out) < 0)
        return false;
    *t = (struct text){t->p + n, t->n - n};
    return true;
}

/* The container or host that the prefix of a line names. */
static struct text source_of(struct text prefix)
{
    struct wrapped inner;
    if (wrapper_open(WRAPPER_KUBECTL, prefix, &inner) ||
        wrapper_open(WRAPPER_JOURNAL, prefix, &inner))
        return inner.source;
    const char *bar = memchr(prefix.p, '|', prefix.n);
    return (struct text){prefix.p, bar != NULL ? (size_t)(bar - prefix.p) : 0};
}

/* Takes all up to the message in the default format, "[TIME: LEVEL/PROCESS] ", behind any prefix of Docker or syslog. */
static bool take_default_head(struct text *t, struct celery_line *out)
{
    struct text rest = *t, skipped;
    while (take_until(&rest, "[", &skipped)) {
        if (!take_time(&rest, &out->at_us))
            continue;
        if (!value_take(&rest, ": ") || !take_until(&rest, "] ", &out->process))
            return false;
        (void)take_until(&out->process, "/", &skipped);
        out->source = source_of((struct text){t->p, (size_t)(out->process.p - t->p)});
        *t = rest;
        return true;
    }
    return false;
}

/* "NAME[ID]" */
static bool take_task(struct text *t, struct celery_line *out)
{
    return take_until(t, "[", &out->name) && take_until(t, "]", &out->id) && out->name.n > 0 &&
           out->id.n > 0 && memchr(out->name.p, ' ', out->name.n) == NULL;
}

static bool take_seconds(struct text *t, double *out)
{
    struct text number;
    return take_until(t, "s", &number) && num_parse_double(number.p, number.n, out) == 0;
}

/* What follows "Task NAME[ID] ". */
static bool take_outcome(struct text t, struct celery_line *out)
{
    out->event = CELERY_FAILED;
    if (value_take(&t, "received")) {
        out->event = CELERY_RECEIVED;
    } else if (value_take(&t, "succeeded in ")) {
        out->event = CELERY_SUCCEEDED;
        return take_seconds(&t, &out->seconds);
    } else if (value_take(&t, "retry: ")) {
        out->event = CELERY_RETRIED;
        if (!value_take(&t, "Retry in ") || !take_seconds(&t, &out->seconds))
            out->seconds = 0;
    } else {
        return value_take(&t, "raised ") || value_take(&t, "INTERNAL ERROR") ||
               value_take(&t, "ignored") || value_take(&t, "reject");
    }
    return true;
}

static bool take_message(struct text t, struct celery_line *out)
{
    out->seconds = 0;
    if (value_take(&t, "Task "))
        return take_task(&t, out) && value_take(&t, " ") && take_outcome(t, out);
    if (value_take(&t, "Hard time limit (")) {
        out->event = CELERY_KILLED;
        return take_seconds(&t, &out->seconds) && value_take(&t, ") exceeded for ") &&
               take_task(&t, out);
    }
    if (value_take(&t, "Discarding revoked task: ")) {
        out->event = CELERY_DISCARDED;
        return take_task(&t, out);
    }
    out->event = CELERY_RECEIVED;
    return value_take(&t, "Received task: ") && take_task(&t, out); /* Celery 4 */
}

bool celery_line_parse(struct text line, struct celery_line *out)
{
    struct text t = plain_of(line, out->plain);
    if (take_default_head(&t, out))
        return take_message(t, out);
    /* In a custom format, the message is somewhere behind the first timestamp. */
    out->source = out->process = text_of("");
    while (t.n > 0 && !take_time(&t, &out->at_us))
        t = (struct text){t.p + 1, t.n - 1};
    for (; t.n > 0; t = (struct text){t.p + 1, t.n - 1})
        if (take_message(t, out))
            return true;
    return false;
}
