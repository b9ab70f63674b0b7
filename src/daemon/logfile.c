#include "daemon/logfile.h"

#include "base/num.h"
#include "io/http/json.h"
#include "io/os/clock.h"
#include "io/os/systemd.h"

#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* A pipe that polls writable takes PIPE_BUF bytes without blocking: lines stay below it. */
#define LINE_BYTES 4096

#define FIELD_BYTES 2048 /* a whole line of fields, log.h */

static bool within_rate(struct logfile *f, const char *event)
{
    mono_t second = clock_now() / MONO_S;
    size_t i = 0;
    while (i + 1 < LOGFILE_EVENTS && f->rate[i].event != NULL &&
           strcmp(f->rate[i].event, event) != 0)
        i++;
    if (f->rate[i].event == NULL)
        f->rate[i].event = event;
    if (f->rate[i].second != second) {
        f->rate[i].second = second;
        f->rate[i].n = 0;
    }
    return f->rate[i].n++ < LOGFILE_BURST + f->extra_burst;
}

static bool put(struct logfile *f, const char *line, size_t n)
{
    struct pollfd p = {.fd = f->fd, .events = POLLOUT};
    return poll(&p, 1, 0) == 1 && (p.revents & POLLOUT) != 0 && write(f->fd, line, n) == (ssize_t)n;
}

static size_t timestamp(char *out, size_t size)
{
    int64_t ms = clock_unix_ms();
    time_t seconds = ms / 1000;
    struct tm tm;
    gmtime_r(&seconds, &tm);
    size_t n = strftime(out, size, "%Y-%m-%dT%H:%M:%S", &tm);
    return n + (size_t)snprintf(out + n, size - n, ".%03dZ", (int)(ms % 1000));
}

/* ---- text ---- */

static size_t print_text(const struct logfile *f, enum log_level level, const char *event,
                         const char *fields, char *line)
{
    size_t n = timestamp(line, LINE_BYTES);
    if (f->n_dropped > f->n_dropped_told)
        n += (size_t)snprintf(line + n, LINE_BYTES - n, " log_dropped=%" PRIu64,
                              f->n_dropped - f->n_dropped_told);
    n += (size_t)snprintf(line + n, LINE_BYTES - n, " level=%s event=%s%s%s", log_level_name(level),
                          event, fields[0] != '\0' ? " " : "", fields);
    return minimum(n, LINE_BYTES - 1);
}

/* ---- JSON ---- */

/* The value at `p` as it was before log_event escaped it; returns what follows. */
static const char *read_value(const char *p, char out[FIELD_BYTES])
{
    bool quoted = *p == '"';
    size_t n = 0;
    for (p += quoted; *p != '\0' && *p != (quoted ? '"' : ' ') && n + 1 < FIELD_BYTES; p++) {
        unsigned byte;
        if (*p == '\\' && sscanf(p, "\\x%2x", &byte) == 1) {
            out[n++] = (char)byte;
            p += 3;
        } else {
            p += *p == '\\' && p[1] != '\0';
            out[n++] = *p;
        }
    }
    out[n] = '\0';
    return p + (*p == '"');
}

/* Numbers as our own formats write them: ids with leading zeros and the like are texts. */
static json_t *bare_value(const char *text)
{
    uint64_t whole;
    double number;
    size_t n = strlen(text);
    if (n > 1 && text[0] == '0' && text[1] != '.')
        return text_json(text);
    if (num_parse_u64(text, n, &whole) == 0 && whole <= INT64_MAX)
        return json_integer((json_int_t)whole);
    return num_parse_double(text, n, &number) == 0 ? json_real(number) : text_json(text);
}

static void add_fields(json_t *to, const char *p)
{
    char name[64], value[FIELD_BYTES];
    while (*p != '\0') {
        size_t n = strcspn(p, "= ");
        snprintf(name, sizeof name, "%.*s", (int)n, p);
        p += n + (p[n] == '=');
        bool quoted = *p == '"';
        p = read_value(p, value);
        json_object_set_new(to, name, quoted ? text_json(value) : bare_value(value));
        p += *p == ' ';
    }
}

static size_t print_json(const struct logfile *f, enum log_level level, const char *event,
                         const char *fields, char *line)
{
    char time[32];
    timestamp(time, sizeof time);
    json_t *all =
        json_pack("{ssssss}", "time", time, "level", log_level_name(level), "event", event);
    if (f->n_dropped > f->n_dropped_told)
        json_object_set_new(all, "log_dropped",
                            json_integer((json_int_t)(f->n_dropped - f->n_dropped_told)));
    add_fields(all, fields);
    size_t n = json_dumpb(all, line, LINE_BYTES - 1, JSON_COMPACT | JSON_REAL_PRECISION(15));
    json_decref(all);
    return n < LINE_BYTES ? n : 0;
}

/* The journal takes a line's priority from this prefix, and removes it. See sd-daemon(3). */
static const char priorities[][sizeof "<0>"] = {
    [LOG_ERROR] = "<3>", [LOG_WARN] = "<4>", [LOG_INFO] = "<6>", [LOG_DEBUG] = "<7>"};

static void write_event(void *ctx, enum log_level level, const char *event, const char *fields)
{
    struct logfile *f = ctx;
    char line[sizeof *priorities + LINE_BYTES];
    if (!within_rate(f, event)) {
        f->n_dropped++;
        return;
    }
    size_t at = f->is_journal ? sizeof *priorities - 1 : 0;
    memcpy(line, priorities[level], at);
    size_t n = (f->json ? print_json : print_text)(f, level, event, fields, line + at);
    line[at + n] = '\n';
    if (n == 0 || !put(f, line, at + n + 1)) {
        f->n_dropped++;
        return;
    }
    f->n_written++;
    f->n_dropped_told = f->n_dropped;
}

void logfile_init(struct logfile *f, int fd)
{
    *f = (struct logfile){.fd = fd, .is_journal = sd_is_journal(fd)};
    f->sink = (struct log_sink){.write = write_event, .ctx = f, .level = LOG_INFO};
}
