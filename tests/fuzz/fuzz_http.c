/*
 * What anybody can send to the HTTP port: raw bytes over a connection, whose sending side then closes.
 * Whatever it is, nothing or a whole head of a reply comes back, and the connection ends. Each input is a
 * query as well. Exercises http/http.c, http/answer.c and http/query.c.
 */
#include "base/buf.h"
#include "fuzz/target.h"
#include "io/http/http.h"

#include <event2/event.h>

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define MUST(holds) ((holds) ? (void)0 : fail(#holds))

static void fail(const char *what)
{
    perror(what);
    abort();
}

/* A value that is found has a NUL at its end and no other. */
static void try_query(struct text query)
{
    struct buf value = {0};
    if (http_query(query, "key", &value))
        MUST(value.n > 0 && strlen(value.p) == value.n - 1);
    buf_fini(&value);
}

static int fill(void *ctx, struct text query, struct buf *body)
{
    (void)ctx;
    try_query(query);
    return buf_append(body, "here", 4) < 0 ? -1 : 200;
}

static struct event_base *base;

/* One for all inputs. */
static struct http *server(void)
{
    static const struct http_route routes[] = {{"/why", "text/plain", fill}};
    static const struct http_options options = {
        .listen = "127.0.0.1:0",
        .routes = routes,
        .n_routes = 1,
        .max_head_bytes = 2048, /* the head of the reply must fit too */
        .timeout = 60 * MONO_S, /* a busy machine may stand still for some of it */
    };
    static struct http *h;
    if (h != NULL)
        return h;
    base = event_base_new();
    MUST(base != NULL && http_new(base, &options, &h, NULL) == 0);
    return h;
}

static void look_at_reply(int fd)
{
    char reply[4096];
    ssize_t n = recv(fd, reply, sizeof reply - 1, MSG_DONTWAIT);
    if (n <= 0)
        return;
    reply[n] = '\0';
    MUST(strncmp(reply, "HTTP/1.1 ", 9) == 0 && strstr(reply, "\r\n\r\n") != NULL);
}

static uint16_t port_of(const struct http *h)
{
    return (uint16_t)strtoul(strrchr(http_address(h), ':') + 1, NULL, 10);
}

/* Thousands of connections a second leave no port free at times, and libFuzzer's alarm interrupts. */
static int connect_to(const struct http *h)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port_of(h))};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    MUST(fd >= 0);
    while (connect(fd, (struct sockaddr *)&to, sizeof to) != 0 && errno != EISCONN) {
        MUST(errno == EADDRNOTAVAIL || errno == EINTR);
        usleep(1000);
    }
    return fd;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct http *h = server();
    uint64_t accepted = http_stats(h).accepted;
    int fd = connect_to(h);
    (void)!send(fd, data, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    shutdown(fd, SHUT_WR);
    while (http_stats(h).accepted == accepted || http_stats(h).connections > 0)
        MUST(event_base_loop(base, EVLOOP_ONCE) == 0);
    MUST(http_stats(h).timed_out == 0);
    look_at_reply(fd);
    close(fd);
    try_query((struct text){(const char *)data, size});
    return 0;
}
