/* Texts for people. */
#include "base/num.h"
#include "base/utf8.h"
#include "cli/common/cli.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

/* Bytes of the character at p, with n bytes there; 0: it is none, or controls the terminal, as C1's do (U+0080..U+009F). */
static size_t printable(const unsigned char *p, size_t n)
{
    if (p[0] < 0x80)
        return p[0] >= 0x20 && p[0] < 0x7f;
    size_t length = utf8_bytes((const char *)p, n);
    return p[0] == 0xc2 && length == 2 && p[1] < 0xa0 ? 0 : length;
}

size_t cli_write_text(FILE *f, const char *text, size_t n, size_t max)
{
    const unsigned char *p = (const unsigned char *)text;
    size_t i = 0, columns = 0;
    while (i < n && i < max) {
        size_t length = printable(p + i, n - i);
        if (length > 0)
            fwrite(p + i, 1, length, f);
        else
            fprintf(f, "\\x%02x", p[i]);
        i += length > 0 ? length : 1;
        columns += length > 0 ? 1 : 4;
    }
    if (i == n)
        return columns;
    fputs("...", f);
    return columns + 3;
}

size_t cli_print_text(const char *text, size_t n, size_t max)
{
    return cli_write_text(stdout, text, n, max);
}

size_t cli_print_string(const char *text, size_t max)
{
    return cli_print_text(text, strlen(text), max);
}

void cli_format_age(int64_t ms, char out[32])
{
    if (ms < 1000)
        snprintf(out, 32, "%" PRId64 " ms", ms);
    else if (ms < 120000)
        snprintf(out, 32, "%.1f s", (double)ms / 1000);
    else if (ms < 7200000)
        snprintf(out, 32, "%" PRId64 " min", ms / 60000);
    else
        snprintf(out, 32, "%" PRId64 " h", ms / 3600000);
}

void cli_format_ms(double ms, char out[32])
{
    if (ms < 999.5)
        snprintf(out, 32, "%.*f ms", ms < 9.95, ms);
    else
        cli_format_age(ms < 1e15 ? (int64_t)(ms + 0.5) : INT64_MAX, out);
}

void cli_format_below(double ms, char out[32])
{
    if (ms <= 999)
        snprintf(out, 32, "<%.0f ms", ceil(ms));
    else if (ms <= 9900)
        snprintf(out, 32, "<%.1f s", ceil(ms / 100) / 10);
    else if (ms <= 120000)
        snprintf(out, 32, "<%.0f s", ceil(ms / 1000));
    else if (ms <= 99 * 60000)
        snprintf(out, 32, "<%.0f min", ceil(ms / 60000));
    else
        snprintf(out, 32, "<%.0f h", ceil(ms / 3600000));
}

/* The bytes of the longest start of `text` that cli_print_text prints in at most `width` columns. */
static size_t fitting(const char *text, size_t width)
{
    size_t i = 0, n = strlen(text);
    for (size_t columns = 0; i < n;) {
        size_t length = printable((const unsigned char *)text + i, n - i);
        columns += length > 0 ? 1 : 4;
        if (columns > width)
            break;
        i += length > 0 ? length : 1;
    }
    return i;
}

/* The longest end of `text` that cli_print_text prints in at most `width` columns. */
static const char *fitting_end(const char *text, size_t width)
{
    const char *end = text + strlen(text);
    while (text + fitting(text, width) < end)
        text += maximum(printable((const unsigned char *)text, (size_t)(end - text)), 1);
    return text;
}

size_t cli_print_within(const char *text, size_t width)
{
    size_t n = strlen(text);
    if (fitting(text, width) == n)
        return cli_print_text(text, n, n);
    size_t columns = cli_print_text(text, n, fitting(text, (width - 3) / 3));
    return columns + cli_print_string(fitting_end(text, width - columns), SIZE_MAX);
}

void cli_print_column(const char *text, size_t width)
{
    printf("%*s", (int)(width - cli_print_within(text, width)), "");
}

const char *cli_print_words(const char *text, size_t width)
{
    size_t n = fitting(text, width), end = n;
    while (text[n] != '\0' && end > 0 && text[end] != ' ')
        end--;
    end = end > 0 ? end : n;
    cli_print_text(text, end, SIZE_MAX);
    return text + end + strspn(text + end, " ");
}

void cli_print_paragraph(const char *text, size_t width)
{
    for (; *text != '\0'; puts(""))
        text = cli_print_words(text, width);
}
