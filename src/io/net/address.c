#include "io/net/address.h"

#include "base/num.h"
#include "io/net/hostport.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BACKLOG 512

/* False: the host is no address in numbers. */
static bool set(union address *a, bool is_six, const char *host, uint16_t port)
{
    *a = (union address){.six = {0}};
    if (is_six) {
        a->six.sin6_family = AF_INET6;
        a->six.sin6_port = htons(port);
        return inet_pton(AF_INET6, host, &a->six.sin6_addr) == 1;
    }
    a->four.sin_family = AF_INET;
    a->four.sin_port = htons(port);
    return inet_pton(AF_INET, host, &a->four.sin_addr) == 1;
}

int address_parse(const char *text, union address *out, struct err *e)
{
    struct hostport parts;
    char host[INET6_ADDRSTRLEN];
    uint64_t port;
    if (!hostport_split(text, &parts) || num_parse_u64(parts.port, strlen(parts.port), &port) < 0 ||
        port > 65535)
        return err_set(e, ERR_INVALID, "'%s' is not ADDRESS:PORT", text);
    snprintf(host, sizeof host, "%.*s", (int)parts.host.n, parts.host.p);
    if (strcmp(host, "localhost") == 0)
        snprintf(host, sizeof host, "127.0.0.1");
    if (parts.host.n < sizeof host && set(out, parts.bracketed, host, (uint16_t)port))
        return 0;
    return err_set(e, ERR_INVALID,
                   "'%s' is not an IP address in '%s' (put an IPv6 address in brackets)", host,
                   text);
}

union address address_of(const struct sockaddr *from, size_t n)
{
    union address a = {.six = {0}};
    memcpy(&a, from, minimum(n, sizeof a));
    return a;
}

union address address_of_listener(struct evconnlistener *l)
{
    union address a = {.six = {0}};
    socklen_t n = sizeof a;
    (void)getsockname(evconnlistener_get_fd(l), &a.any, &n); /* it has one */
    return a;
}

void address_print(const union address *a, char out[ADDRESS_BYTES])
{
    char host[INET6_ADDRSTRLEN] = "?";
    bool is_six = a->any.sa_family == AF_INET6;
    if (is_six)
        (void)inet_ntop(AF_INET6, &a->six.sin6_addr, host, sizeof host);
    else
        (void)inet_ntop(AF_INET, &a->four.sin_addr, host, sizeof host);
    snprintf(out, ADDRESS_BYTES, is_six ? "[%s]:%u" : "%s:%u", host, (unsigned)address_port(a));
}

uint16_t address_port(const union address *a)
{
    return ntohs(a->any.sa_family == AF_INET6 ? a->six.sin6_port : a->four.sin_port);
}

bool address_is_loopback(const union address *a)
{
    if (a->any.sa_family == AF_INET)
        return ntohl(a->four.sin_addr.s_addr) >> 24 == 127;
    const struct in6_addr *six = &a->six.sin6_addr;
    return IN6_IS_ADDR_LOOPBACK(six) || (IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == 127);
}

/* Returns the descriptor, or -1 with errno set. Accepted sockets inherit SO_KEEPALIVE. */
static int listening_socket(const union address *a)
{
    static const int on = 1;
    socklen_t n = a->any.sa_family == AF_INET6 ? sizeof a->six : sizeof a->four;
    int fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || (setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on) == 0 &&
                   setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                   bind(fd, &a->any, n) == 0 && listen(fd, BACKLOG) == 0))
        return fd;
    int why = errno;
    close(fd);
    errno = why;
    return -1;
}

int address_listen(const char *where, const struct port_events *events, struct evconnlistener **out,
                   struct err *e)
{
    union address a = {.six = {0}};
    char name[ADDRESS_BYTES];
    int r = address_parse(where, &a, e);
    if (r < 0)
        return r;
    address_print(&a, name);
    *out = NULL;
    if (address_port(&a) != 0) /* several servers may ask for any port */
        r = port_adopt(name, events, out);
    if (r == 0 && *out == NULL) {
        int fd = listening_socket(&a);
        if (fd < 0)
            return err_set(e, ERR_SYSTEM, "cannot listen on %s: %s%s", where, strerror(errno),
                           errno == EADDRINUSE ? PORT_IN_USE_FIX : "");
        r = port_open(name, fd, events, out);
    }
    return r < 0 ? err_plain(e, r) : 0;
}
