#include "base/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { OPEN = 1, CLOSE = 2 }; /* the marks of LOG_Q */

static size_t count_marks(const char *text)
{
    size_t n = 0;
    for (; *text != '\0'; text++)
        n += *text == OPEN || *text == CLOSE;
    return n;
}

static size_t put_hex(char byte, char *out)
{
    static const char hex[] = "0123456789abcdef";
    unsigned char c = (unsigned char)byte;
    const char text[] = {'\\', 'x', hex[c >> 4], hex[c & 15]};
    memcpy(out, text, sizeof text);
    return sizeof text;
}

/* With marks that are not all ours nobody can tell the fields apart: then the line is one text. */
static void clean(const char *in, bool marks_are_ours, char *out, size_t size)
{
    bool quoted = !marks_are_ours;
    size_t n = quoted ? (size_t)snprintf(out, size, "text=\"") : 0;
    for (; *in != '\0' && n + 10 < size; in++) {
        unsigned char c = (unsigned char)*in;
        if (marks_are_ours && (c == OPEN || c == CLOSE)) {
            quoted = c == OPEN;
            out[n++] = '"';
        } else if (c < 0x20 || c == 0x7f) {
            n += put_hex(*in, out + n);
        } else if (c == 0xc2 &&
                   (in[1] & 0xe0) == 0x80) { /* U+0080..U+009F control terminals, too */
            n += put_hex(*in, out + n);
            n += put_hex(*++in, out + n);
        } else {
            if (quoted && (c == '"' || c == '\\'))
                out[n++] = '\\';
            out[n++] = (char)c;
        }
    }
    if (quoted)
        out[n++] = '"';
    out[n] = '\0';
}

void log_event(const struct log_sink *sink, enum log_level level, const char *event,
               const char *fmt, ...)
{
    if (sink == NULL || level > sink->level)
        return;
    char raw[8192], line[2048]; /* the marks of a line that is cut are seen all the same */
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(raw, sizeof raw, fmt, ap);
    va_end(ap);
    clean(raw, count_marks(raw) == count_marks(fmt), line, sizeof line);
    sink->write(sink->ctx, level, event, line);
}

const char *log_level_name(enum log_level level)
{
    static const char *const names[] = {"error", "warning", "info", "debug"};
    return names[level];
}
