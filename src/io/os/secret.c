#include "io/os/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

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

int secret_read(const char *path, struct buf *out, struct err *err)
{
    char text[SECRET_MAX + 2]; /* room for CR LF */
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read_line(fd, text, sizeof text) : -1;
    int r = n < 0 ? err_set(err, ERR_SYSTEM, "'%s' cannot be read: %s", path, strerror(errno)) : 0;
    if (fd >= 0)
        close(fd);
    while (n > 0 && text[n - 1] == '\r')
        n--;
    if (n > SECRET_MAX)
        r = err_set(err, ERR_INVALID, "the first line of '%s' is longer than %d bytes", path,
                    SECRET_MAX);
    if (r == 0)
        r = n > 0 ? buf_append(out, text, (size_t)n)
                  : err_set(err, ERR_INVALID, "the first line of '%s' is empty", path);
    explicit_bzero(text, sizeof text);
    return r;
}
