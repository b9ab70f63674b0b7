#include "cli/ops/init_writer.h"

#include "config/queues.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

bool init_writer_check(struct init_writer *w, int result)
{
    if (w->result == 0)
        w->result = result;
    return w->result == 0;
}

void init_put(struct init_writer *w, const char *fmt, ...)
{
    char text[1024];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    if (w->result == 0)
        w->result = buf_append(w->out, text, strlen(text));
}

void init_put_escaped(struct init_writer *w, const char *text, size_t n, bool ascii)
{
    for (size_t i = 0; i < n; i++) {
        unsigned char ch = (unsigned char)text[i];
        if (ch < 0x20 || ch == 0x7f || (ascii && ch > 0x7f))
            init_put(w, "\\x%02x", ch);
        else
            init_put(w, "%s%c", ch == '"' || ch == '\\' ? "\\" : "", ch);
    }
}

void init_put_quoted(struct init_writer *w, const char *text, bool ascii)
{
    init_put(w, "\"");
    init_put_escaped(w, text, strlen(text), ascii);
    init_put(w, "\"");
}

void init_put_name(struct init_writer *w, const char *name)
{
    init_put_quoted(w, name, conf_name_problem(name) != NULL);
}

void init_put_shell_word(struct init_writer *w, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./,=";
    const char *quote = word[strspn(word, plain)] != '\0' ? "'" : "";
    init_put(w, "%s", quote);
    for (; *word != '\0'; word++)
        if (*word == '\'')
            init_put(w, "'\\''");
        else
            init_put(w, "%c", *word);
    init_put(w, "%s", quote);
}
