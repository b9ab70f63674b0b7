#include "io/net/ports.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define LOCAL_BACKLOG 16

static struct evconnlistener *listener_on(int fd, evconnlistener_cb accepted,
                                          const struct port_events *events)
{
    struct evconnlistener *l = evconnlistener_new(
        events->base, accepted, events->ctx, LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC, 0, fd);
    if (l != NULL)
        evconnlistener_set_error_cb(l, events->failed);
    return l;
}

/* A listener without a callback accepts nothing, even if its server enables it. */
int port_adopt(const char *name, const struct port_events *events, struct evconnlistener **out)
{
    struct ports *p = events->ports;
    *out = NULL;
    for (size_t i = 0; p != NULL && i < p->n; i++) {
        struct port *port = &p->v[i];
        if (port->listener != NULL || strcmp(port->name, name) != 0)
            continue;
        port->accepted = events->accepted;
        port->ctx = events->ctx;
        *out = port->listener =
            listener_on(port->fd, p->is_paused ? NULL : events->accepted, events);
        return *out != NULL ? 0 : ERR_NOMEM;
    }
    return 0;
}

static struct port *add(struct ports *p, const char *name, int fd)
{
    if (p == NULL || p->n == PORTS_MAX)
        return NULL;
    struct port *port = &p->v[p->n++];
    *port = (struct port){.fd = fd};
    (void)snprintf(port->name, sizeof port->name, "%s", name);
    return port;
}

int port_open(const char *name, int fd, const struct port_events *events,
              struct evconnlistener **out)
{
    *out = listener_on(fd, events->accepted, events);
    if (*out == NULL) {
        close(fd);
        return ERR_NOMEM;
    }
    struct port *port = add(events->ports, name, fd);
    if (port != NULL)
        port->listener = *out;
    return 0;
}

/* ---- Unix sockets ---- */

/* A socket where nobody answers was left by a daemon that died. One that hangs must not hang us. */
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
static bool listen_at(int fd, const struct sockaddr_un *at, unsigned mode)
{
    return bind(fd, (const struct sockaddr *)at, sizeof *at) == 0 &&
           chmod(at->sun_path, mode) == 0 && listen(fd, LOCAL_BACKLOG) == 0;
}

int port_open_path(const char *path, int type, unsigned mode, const struct port_events *events,
                   struct evconnlistener **out, struct err *e)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof at.sun_path)
        return err_set(e, ERR_INVALID, "the socket's path '%s' is longer than %zu bytes", path,
                       sizeof at.sun_path - 1);
    int r = port_adopt(path, events, out);
    if (r == 0 && *out == NULL) {
        memcpy(at.sun_path, path, strlen(path) + 1);
        remove_stale(&at);
        int fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        if (fd < 0 || !listen_at(fd, &at, mode)) {
            err_set(e, ERR_SYSTEM, "cannot listen on '%s': %s%s", path, strerror(errno),
                    errno == EADDRINUSE ? PORT_IN_USE_FIX : "");
            if (fd >= 0)
                close(fd);
            return ERR_SYSTEM;
        }
        r = port_open(path, fd, events, out);
    }
    return r < 0 ? err_plain(e, r) : 0;
}

/* A released listener has an unbound socket, which has no path. */
static void remove_path(int fd)
{
    struct {
        struct sockaddr_un at;
        char end;
    } name = {0};
    socklen_t n = sizeof name.at;
    if (getsockname(fd, (struct sockaddr *)&name.at, &n) == 0 && name.at.sun_family == AF_UNIX &&
        name.at.sun_path[0] != '\0')
        (void)unlink(name.at.sun_path);
}

void port_close(struct ports *p, struct evconnlistener *l)
{
    if (l == NULL)
        return;
    if (p == NULL || !p->is_shared)
        remove_path(evconnlistener_get_fd(l));
    for (size_t i = p != NULL ? p->n : 0; i-- > 0;)
        if (p->v[i].listener == l)
            p->v[i] = p->v[--p->n];
    evconnlistener_free(l);
}

/* ---- a takeover ---- */

void ports_inherit(struct ports *p, const char *name, int fd)
{
    p->is_paused = p->is_shared = true;
    if (add(p, name, fd) == NULL)
        close(fd);
}

void ports_resume(struct ports *p)
{
    for (size_t i = 0; p->is_paused && i < p->n; i++)
        if (p->v[i].accepted != NULL && p->v[i].listener != NULL)
            evconnlistener_set_cb(p->v[i].listener, p->v[i].accepted, p->v[i].ctx);
    p->is_paused = false;
}

void ports_drop_unused(struct ports *p)
{
    for (size_t i = p->n; i-- > 0;) {
        if (p->v[i].listener != NULL)
            continue;
        close(p->v[i].fd);
        p->v[i] = p->v[--p->n];
    }
}

/* The listener will close its descriptor, so another socket takes that number. If none can be made, the
 * port stays open until the process ends, which shows only if the new process ends first. */
void ports_release(struct ports *p)
{
    ports_drop_unused(p);
    int filler = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    for (size_t i = 0; i < p->n; i++) {
        evconnlistener_disable(p->v[i].listener);
        evconnlistener_set_cb(p->v[i].listener, NULL, NULL);
        if (filler >= 0)
            (void)dup3(filler, p->v[i].fd, O_CLOEXEC);
    }
    if (filler >= 0)
        close(filler);
    p->n = 0;
    p->is_shared = true;
}
