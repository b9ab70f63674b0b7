#include "io/grpc/local.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define BACKLOG 16

/* A socket where nobody answers was left by a daemon that died; one that hangs must not hang us. */
static void remove_stale(const struct sockaddr_un *at)
{
    struct stat s;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return;
    if (connect(fd, (const struct sockaddr *)at, sizeof *at) != 0 && errno == ECONNREFUSED &&
        stat(at->sun_path, &s) == 0 && S_ISSOCK(s.st_mode))
        unlink(at->sun_path);
    close(fd);
}

/* The mode is set before anybody can connect. */
static bool listen_at(int fd, const struct sockaddr_un *at)
{
    return bind(fd, (const struct sockaddr *)at, sizeof *at) == 0 &&
           chmod(at->sun_path, S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP) == 0 &&
           listen(fd, BACKLOG) == 0;
}

int local_socket(const char *path, struct err *e)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof at.sun_path)
        return err_set(e, ERR_INVALID, "the socket's path '%s' is longer than %zu bytes", path,
                       sizeof at.sun_path - 1);
    memcpy(at.sun_path, path, strlen(path) + 1);
    remove_stale(&at);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && listen_at(fd, &at))
        return fd;
    err_set(e, ERR_SYSTEM, "cannot listen on '%s': %s", path, strerror(errno));
    if (fd >= 0)
        close(fd);
    return ERR_SYSTEM;
}
