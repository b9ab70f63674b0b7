#include "daemon/takeover.h"

#include "base/num.h"
#include "io/os/clock.h"
#include "io/os/spawn.h"
#include "io/os/systemd.h"
#include "io/os/timer.h"

#include <errno.h>
#include <event2/event.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define PORTS "ports"
#define READY "ready "
#define ABORT "abort"

#define SAVE_WITHIN      (5 * MONO_S) /* after that, the new process gets the previous snapshots */
#define POLL_EVERY       (5 * MONO_MS)
#define ANSWER_WITHIN_MS 30000

enum { PACKET_BYTES = sizeof PORTS + PORTS_MAX * (size_t)PORT_NAME_BYTES };

union descriptors {
    struct cmsghdr aligned;
    char bytes[CMSG_SPACE(PORTS_MAX * sizeof(int))];
};

static void say(const struct event *link, const char *text)
{
    (void)send(event_get_fd(link), text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* Takes the descriptor. Returns NULL if memory is short. */
static struct event *link_on(struct takeover *t, int fd, event_callback_fn on_readable)
{
    struct event *link = event_new(t->options.base, fd, EV_READ, on_readable, t);
    if (link != NULL && event_add(link, NULL) == 0)
        return link;
    timer_free(link);
    close(fd);
    return NULL;
}

static void hang_up(struct event **link)
{
    if (*link == NULL)
        return;
    int fd = event_get_fd(*link);
    event_free(*link);
    close(fd);
    *link = NULL;
}

/* The text is empty if the other process has hung up. */
static void hear(int fd, char *text, size_t size)
{
    ssize_t n = recv(fd, text, size - 1, MSG_DONTWAIT);
    text[n > 0 ? n : 0] = '\0';
}

/* ---- the old process ---- */

static void fail(struct takeover *t, const char *reason)
{
    log_event(t->options.log, LOG_ERROR, "takeover.failed", "reason=" LOG_Q " effect=" LOG_Q,
              reason, "this process continues");
}

static void drop_successor(struct takeover *t)
{
    hang_up(&t->successor);
    evtimer_del(t->poll);
}

/* systemd hears of the new main process before that process sees us hang up. */
static void on_successor(evutil_socket_t fd, short what, void *ctx)
{
    struct takeover *t = ctx;
    char text[32];
    uint64_t pid;
    hear(fd, text, sizeof text);
    if (strncmp(text, READY, strlen(READY)) != 0 ||
        num_parse_u64(text + strlen(READY), strlen(text) - strlen(READY), &pid) < 0) {
        drop_successor(t);
        t->ports.is_shared = false;
        fail(t, "the new process ended before it was ready; see its log");
        return;
    }
    if (t->is_spawned)
        sd_hand_over_to(pid);
    t->is_replaced = true;
    ports_release(&t->ports);
    log_event(t->options.log, LOG_INFO, "takeover.replaced", "pid=%" PRIu64, pid);
    t->options.on_replaced(t->options.ctx);
    drop_successor(t);
}

static bool send_ports(const struct ports *p, int fd)
{
    char names[PACKET_BYTES] = PORTS;
    union descriptors control = {0};
    struct iovec packet = {names, sizeof PORTS};
    struct msghdr message = {.msg_iov = &packet, .msg_iovlen = 1};
    control.aligned = (struct cmsghdr){.cmsg_len = CMSG_LEN(p->n * sizeof(int)),
                                       .cmsg_level = SOL_SOCKET,
                                       .cmsg_type = SCM_RIGHTS};
    for (size_t i = 0; i < p->n; i++) {
        size_t n = strlen(p->v[i].name) + 1;
        memcpy(names + packet.iov_len, p->v[i].name, n);
        packet.iov_len += n;
        memcpy(control.bytes + CMSG_LEN(i * sizeof(int)), &p->v[i].fd, sizeof(int));
    }
    if (p->n > 0) {
        message.msg_control = control.bytes;
        message.msg_controllen = CMSG_SPACE(p->n * sizeof(int));
    }
    return sendmsg(fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0;
}

static void on_poll(evutil_socket_t fd, short what, void *ctx)
{
    struct takeover *t = ctx;
    if (t->options.is_saving(t->options.ctx) && clock_now() < t->saves_until) {
        timer_in(t->poll, POLL_EVERY);
    } else if (send_ports(&t->ports, event_get_fd(t->successor))) {
        t->ports.is_shared = true;
    } else {
        fail(t, strerror(errno));
        drop_successor(t);
    }
}

/* Takes the descriptor. An earlier successor that is still not ready may never be, so it gives way. */
static void begin(struct takeover *t, int fd, bool is_spawned)
{
    if (t->successor != NULL)
        say(t->successor, ABORT);
    drop_successor(t);
    t->successor = link_on(t, fd, on_successor);
    if (t->successor == NULL) {
        fail(t, err_name(ERR_NOMEM));
        return;
    }
    log_event(t->options.log, LOG_INFO, "takeover.begun", "by=%s",
              is_spawned ? "SIGUSR2" : "socket");
    t->is_spawned = is_spawned;
    t->saves_until = clock_now() + SAVE_WITHIN;
    t->options.save(t->options.ctx);
    timer_soon(t->poll);
}

static void on_accept(struct evconnlistener *l, evutil_socket_t fd, struct sockaddr *from, int n,
                      void *ctx)
{
    begin(ctx, fd, false);
}

/* Without a free descriptor the listener would spin. SIGUSR2 still works. */
static void on_accept_error(struct evconnlistener *l, void *ctx)
{
    fail(ctx, strerror(errno));
    evconnlistener_disable(l);
}

/* WATCHDOG_PID names this process. Without it, the new one feeds the watchdog. Returns NULL if memory is short. */
static char **environment_for_successor(void)
{
    static const char ours[] = "WATCHDOG_PID=";
    size_t n = 0, kept = 0;
    while (environ[n] != NULL)
        n++;
    char **all = calloc(n + 1, sizeof *all);
    for (size_t i = 0; all != NULL && i < n; i++)
        if (strncmp(environ[i], ours, sizeof ours - 1) != 0)
            all[kept++] = environ[i];
    return all;
}

static const char *why_not_spawn(const struct takeover *t)
{
    if (t->is_replaced)
        return "a new process has taken over already";
    if (t->predecessor != NULL)
        return "this process is still taking over itself";
    if (getpid() == 1)
        return "a container ends with its first process; replace the container instead";
    return NULL;
}

void takeover_spawn(struct takeover *t)
{
    const struct takeover_plan *plan = t->options.plan;
    const char *problem = why_not_spawn(t);
    struct err err = {0};
    int pair[2];
    if (problem != NULL || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0) {
        fail(t, problem != NULL ? problem : strerror(errno));
        return;
    }
    char **environment = environment_for_successor();
    int r = environment != NULL
                ? spawn_detached(plan->program, plan->arguments, environment, pair[1], &err)
                : err_plain(&err, ERR_NOMEM);
    free(environment);
    close(pair[1]);
    if (r == 0) {
        begin(t, pair[0], true);
        return;
    }
    close(pair[0]);
    fail(t, err.msg);
}

/* ---- the new process ---- */

/* The old process hangs up when it has let go, or when it ends. Either way the ports are ours. */
static void on_predecessor(evutil_socket_t fd, short what, void *ctx)
{
    struct takeover *t = ctx;
    char text[32];
    hear(fd, text, sizeof text);
    hang_up(&t->predecessor);
    if (strcmp(text, ABORT) == 0) {
        t->is_replaced = true;
        ports_release(&t->ports);
        t->options.on_aborted(t->options.ctx);
        return;
    }
    t->ports.is_shared = t->successor != NULL;
    ports_resume(&t->ports);
    t->options.on_taken_over(t->options.ctx);
    log_event(t->options.log, LOG_INFO, "takeover.done", "pid=%d", (int)getpid());
}

void takeover_ready(struct takeover *t)
{
    char text[32];
    if (t->predecessor == NULL)
        return;
    (void)snprintf(text, sizeof text, READY "%d", (int)getpid());
    say(t->predecessor, text);
    ports_drop_unused(&t->ports);
    ports_resume(&t->ports);
}

static void inherit(struct ports *p, const struct msghdr *message, const char *names,
                    const char *end)
{
    const struct cmsghdr *c = CMSG_FIRSTHDR(message);
    size_t n =
        c != NULL && c->cmsg_type == SCM_RIGHTS ? (c->cmsg_len - CMSG_LEN(0)) / sizeof(int) : 0;
    for (size_t i = 0; i < n; i++) {
        int fd;
        memcpy(&fd, (const char *)c + CMSG_LEN(i * sizeof(int)), sizeof fd);
        ports_inherit(p, names < end ? names : "", fd);
        names += names < end ? strlen(names) + 1 : 0;
    }
}

/* Takes the descriptor. If the old process ends instead of answering, its ports are free. */
static int receive_ports(struct takeover *t, int fd, struct err *err)
{
    char names[PACKET_BYTES + 1] = "";
    union descriptors control;
    struct iovec packet = {names, PACKET_BYTES};
    struct msghdr message = {.msg_iov = &packet,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof control};
    struct pollfd answer = {.fd = fd, .events = POLLIN};
    t->predecessor = link_on(t, fd, on_predecessor);
    if (t->predecessor == NULL)
        return err_set(err, ERR_SYSTEM, "takeover: cannot use descriptor %d", fd);
    if (poll(&answer, 1, ANSWER_WITHIN_MS) != 1)
        return err_set(err, ERR_TIMEOUT, "takeover: the running daemon does not answer");
    ssize_t n = recvmsg(fd, &message, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    if (n == 0 || (n < 0 && errno == ECONNRESET))
        return 0;
    if (n < 0)
        return err_set(err, ERR_SYSTEM, "takeover: %s", strerror(errno));
    if (strcmp(names, PORTS) != 0)
        return err_set(err, ERR_REFUSED, "takeover: another new process takes over instead");
    inherit(&t->ports, &message, names + sizeof PORTS, names + n);
    log_event(t->options.log, LOG_INFO, "takeover.inherited", "ports=%zu", t->ports.n);
    return 0;
}

/* --takeover may always be on the command line, so it is no error if no daemon runs. */
static int call_predecessor(struct takeover *t, struct err *err)
{
    const char *path = t->options.socket;
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    if (path[0] == '\0')
        return err_set(err, ERR_CONFIG,
                       "--takeover needs shutdown.takeover_socket, set to the same path as in the "
                       "running daemon");
    (void)snprintf(at.sun_path, sizeof at.sun_path, "%s", path);
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)&at, sizeof at) == 0)
        return receive_ports(t, fd, err);
    int why = errno;
    if (fd >= 0)
        close(fd);
    if (why != ENOENT && why != ECONNREFUSED)
        return err_set(err, ERR_SYSTEM, "shutdown.takeover_socket: cannot connect to '%s': %s",
                       path, strerror(why));
    log_event(t->options.log, LOG_INFO, "takeover.alone", "socket=" LOG_Q, path);
    return 0;
}

/* ---- life cycle ---- */

/* Whoever can connect gets the ports and stops the daemon, so only its own user can. */
static int start_listening(struct takeover *t, struct err *err)
{
    struct port_events events = {t->options.base, on_accept, on_accept_error, t, &t->ports};
    int r = port_open_path(t->options.socket, SOCK_SEQPACKET, S_IRUSR | S_IWUSR, &events,
                           &t->listener, err);
    if (r < 0)
        (void)err_prefix(err, "shutdown.takeover_socket");
    return r;
}

int takeover_init(struct takeover *t, const struct takeover_options *o, struct err *err)
{
    int r = 0;
    *t = (struct takeover){.options = *o};
    t->poll = timer_new(o->base, on_poll, t);
    if (t->poll == NULL)
        return err_set(err, ERR_NOMEM, "takeover: %s", err_name(ERR_NOMEM));
    if (o->plan->fd > 0)
        r = receive_ports(t, o->plan->fd, err);
    else if (o->plan->is_wanted)
        r = call_predecessor(t, err);
    return r == 0 && o->socket[0] != '\0' ? start_listening(t, err) : r;
}

void takeover_fini(struct takeover *t)
{
    port_close(&t->ports, t->listener);
    ports_drop_unused(&t->ports);
    hang_up(&t->predecessor);
    hang_up(&t->successor);
    timer_free(t->poll);
}
