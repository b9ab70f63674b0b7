#include "io/proxy/preamble.h"

#include "base/err.h"
#include "base/num.h"
#include "io/amqp/wire.h"

#include <arpa/inet.h>
#include <string.h>

static const struct text v1_signature = {"PROXY ", 6};
static const struct text v2_signature = {"\r\n\r\n\0\r\nQUIT\n", 12};

static int fail(struct preamble *p, const char *error)
{
    p->error = error;
    return ERR_PROTOCOL;
}

static bool starts_with(struct text t, struct text prefix)
{
    return t.n >= prefix.n && memcmp(t.p, prefix.p, prefix.n) == 0;
}

/* `host` is an address of that family in network byte order. */
static void set_source(struct preamble *p, int family, const void *host, uint16_t port)
{
    p->origin = PREAMBLE_CLIENT;
    if (family == AF_INET) {
        p->source.four = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
        memcpy(&p->source.four.sin_addr, host, sizeof p->source.four.sin_addr);
    } else {
        p->source.six = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(port)};
        memcpy(&p->source.six.sin6_addr, host, sizeof p->source.six.sin6_addr);
    }
}

/* ---- version 1: "PROXY TCP4 SOURCE DESTINATION SOURCE-PORT DESTINATION-PORT\r\n" ---- */

/* Removes the next word from `line`. The space behind it stays. */
static struct text next_word(struct text *line)
{
    size_t start = line->n > 0 ? 1 : 0;
    size_t end = start;
    while (end < line->n && line->p[end] != ' ')
        end++;
    struct text word = {line->p + start, end - start};
    *line = (struct text){line->p + end, line->n - end};
    return word;
}

static bool parse_host(struct text word, int family, struct in6_addr *out)
{
    char host[INET6_ADDRSTRLEN] = "";
    if (word.n >= sizeof host || memchr(word.p, '\0', word.n) != NULL)
        return false;
    memcpy(host, word.p, word.n);
    return inet_pton(family, host, out) == 1;
}

static bool parse_port(struct text word, uint64_t *out)
{
    return num_parse_u64(word.p, word.n, out) == 0 && *out <= UINT16_MAX;
}

/* `line` starts at the space behind "PROXY" and ends before the CRLF. */
static int parse_line(struct preamble *p, struct text line)
{
    struct text protocol = next_word(&line);
    if (text_is(protocol, "UNKNOWN")) {
        p->origin = PREAMBLE_UNKNOWN;
        return 0;
    }
    int family = text_is(protocol, "TCP4") ? AF_INET : AF_INET6;
    if (family == AF_INET6 && !text_is(protocol, "TCP6"))
        return fail(p, "the PROXY protocol header names a protocol other than TCP4 or TCP6");
    struct in6_addr source;
    struct in6_addr destination;
    uint64_t source_port = 0;
    uint64_t destination_port = 0;
    if (!parse_host(next_word(&line), family, &source) ||
        !parse_host(next_word(&line), family, &destination) ||
        !parse_port(next_word(&line), &source_port) ||
        !parse_port(next_word(&line), &destination_port) || line.n > 0)
        return fail(p, "the PROXY protocol header has a malformed address or port");
    set_source(p, family, &source, (uint16_t)source_port);
    return 0;
}

static int check_v1(struct preamble *p)
{
    size_t start = v1_signature.n - 1;
    if (p->head[p->n - 2] == '\r' && p->head[p->n - 1] == '\n')
        return parse_line(p, (struct text){p->head + start, p->n - 2 - start});
    if (p->n == PREAMBLE_LINE_MAX)
        return fail(p, "the PROXY protocol header does not end within 107 bytes");
    return PREAMBLE_MORE;
}

/* ---- version 2: signature 12, command 1, protocol 1, length 2, addresses, ports, extensions ---- */

enum {
    V2_COMMAND_AT = 12,
    V2_PROTOCOL_AT = 13,
    V2_LENGTH_AT = 14,
    V2_FIXED_BYTES = 16,

    V2_LOCAL = 0x20,
    V2_PROXY = 0x21,
    V2_TCP4 = 0x11,
    V2_TCP6 = 0x21,
};

static int parse_addresses(struct preamble *p)
{
    const char *addresses = p->head + V2_FIXED_BYTES;
    unsigned protocol = (unsigned char)p->head[V2_PROTOCOL_AT];
    if (protocol != V2_TCP4 && protocol != V2_TCP6) {
        p->origin = PREAMBLE_UNKNOWN;
        return 0;
    }
    size_t host_bytes = protocol == V2_TCP4 ? sizeof(struct in_addr) : sizeof(struct in6_addr);
    if (p->n < V2_FIXED_BYTES + 2 * (host_bytes + sizeof(uint16_t)))
        return fail(p, "the PROXY protocol header is too short for its addresses");
    set_source(p, protocol == V2_TCP4 ? AF_INET : AF_INET6, addresses,
               wire_get16(addresses + 2 * host_bytes));
    return 0;
}

static int check_v2(struct preamble *p)
{
    if (p->n < V2_FIXED_BYTES)
        return PREAMBLE_MORE;
    unsigned command = (unsigned char)p->head[V2_COMMAND_AT];
    if (command != V2_LOCAL && command != V2_PROXY)
        return fail(p, "the PROXY protocol header has an unknown version or command");
    if (p->n < (size_t)V2_FIXED_BYTES + wire_get16(p->head + V2_LENGTH_AT))
        return PREAMBLE_MORE;
    if (command == V2_PROXY)
        return parse_addresses(p);
    p->origin = PREAMBLE_BALANCER;
    return 0;
}

/* ---- either version ---- */

/* Judges the bytes that were consumed so far. */
static int check(struct preamble *p)
{
    struct text head = {p->head, minimum(p->n, sizeof p->head)};
    if (starts_with(head, v1_signature))
        return check_v1(p);
    if (starts_with(head, v2_signature))
        return check_v2(p);
    if (starts_with(v1_signature, head) || starts_with(v2_signature, head))
        return PREAMBLE_MORE;
    return fail(p, "no PROXY protocol header: connect through the load balancer and have it send "
                   "one, or set proxy.proxy_protocol to false");
}

int preamble_feed(struct preamble *p, struct text data, size_t *used)
{
    int r = PREAMBLE_MORE;
    for (*used = 0; r == PREAMBLE_MORE && *used < data.n; ++*used) {
        if (p->n < sizeof p->head)
            p->head[p->n] = data.p[*used];
        p->n++;
        r = check(p);
    }
    return r;
}

bool preamble_has_signature(struct text data)
{
    return starts_with(data, v1_signature) || starts_with(data, v2_signature);
}
