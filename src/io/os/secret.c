#include "io/os/secret.h"

#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* Reads until `size` bytes have come, or a line or the file has ended: a pipe delivers in pieces.
 * Returns the length of the first line, or -1 with errno set. */
static ssize_t read_line(int fd, char *text, size_t size)
{
    size_t n = 0;
    while (n < size) {
        ssize_t got = read(fd, text + n, size - n);
        if (got <= 0)
            return got < 0 ? -1 : (ssize_t)n;
        const char *end = memchr(text + n, '\n', (size_t)got);
        if (end != NULL)
            return end - text;
        n += (size_t)got;
    }
    return (ssize_t)n;
}

static bool ends_with(struct text t, const char *part)
{
    size_t n = strlen(part);
    return t.n >= n && memcmp(t.p + t.n - n, part, n) == 0;
}

static const char *blank_at_an_end(struct text line)
{
#define COUNTS ", which counts as part of the password"
#define BLANK(bytes, name)                                          \
    {                                                               \
        bytes, "begins with " name COUNTS, "ends with " name COUNTS \
    }
    static const struct {
        const char *bytes, *at_start, *at_end;
    } blanks[] = {
        BLANK(" ", "a space"),
        BLANK("\t", "a tab"),
        BLANK("\xc2\xa0", "a no-break space"),
        BLANK("\xe2\x80\x8b", "a zero-width space"),
    };
    for (size_t i = 0; i < ARRAY_SIZE(blanks); i++) {
        if (text_begins_with(line, blanks[i].bytes))
            return blanks[i].at_start;
        if (ends_with(line, blanks[i].bytes))
            return blanks[i].at_end;
    }
    return NULL;
}

/* The byte-order mark is a doubt too: whoever has piped the file into rabbitmqctl has given RabbitMQ a password with the mark. */
static int take_line(struct text line, const char *path, struct buf *out, const char **doubt,
                     struct err *err)
{
    if (text_begins_with(line, "\xff\xfe") || text_begins_with(line, "\xfe\xff"))
        return err_set(err, ERR_INVALID, "'%s' is UTF-16; save it as UTF-8", path);
    bool has_mark = text_begins_with(line, BYTE_ORDER_MARK);
    if (has_mark)
        line = (struct text){line.p + strlen(BYTE_ORDER_MARK), line.n - strlen(BYTE_ORDER_MARK)};
    while (ends_with(line, "\r"))
        line.n--;
    if (line.n > SECRET_MAX)
        return err_set(err, ERR_INVALID, "the first line of '%s' is longer than %d bytes", path,
                       SECRET_MAX);
    if (line.n == 0)
        return err_set(err, ERR_INVALID, "the first line of '%s' is empty", path);
    *doubt = blank_at_an_end(line);
    if (*doubt == NULL && has_mark)
        *doubt = "begins with a byte-order mark, which does not count as part of the password";
    return buf_append(out, line.p, line.n);
}

int secret_read_doubting(const char *path, struct buf *out, const char **doubt, struct err *err)
{
    char text[SECRET_MAX + sizeof BYTE_ORDER_MARK "\r\n"];
    *doubt = NULL;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read_line(fd, text, sizeof text) : -1;
    int r = n < 0 ? err_set(err, ERR_SYSTEM, "'%s' cannot be read: %s", path, strerror(errno))
                  : take_line((struct text){text, (size_t)n}, path, out, doubt, err);
    if (fd >= 0)
        close(fd);
    explicit_bzero(text, sizeof text);
    return r;
}

int secret_read(const char *path, struct buf *out, struct err *err)
{
    const char *ignored;
    return secret_read_doubting(path, out, &ignored, err);
}
