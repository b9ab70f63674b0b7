/*
 * The server of the HTTP port: GET and HEAD on a few fixed paths, optionally with TLS and a bearer token.
 *
 * libmicrohttpd speaks HTTP and TLS, on the daemon's event loop and without threads. This module accepts the
 * connections, so that a new process can take the port over, and adds the limits that libmicrohttpd lacks. The number
 * of connections is bounded (more wait in the kernel's queue), and so is the whole life of each, however slowly its
 * client reads or writes. A connection serves one request. libevent's own server is no alternative, because it
 * cannot limit connections before version 2.2.
 *
 * Slow clients do not lock out a probe: at the limit of connections, the oldest one that has no
 * answer after 100 ms is cut to make room, else the oldest of all.
 *
 * Nor do many clients stop the loop or fill the memory: heavy answers are made one a turn, in half of
 * the loop's time at most, and only while few bytes of all answers are unread. Who asks meanwhile
 * waits, as long as his connection lives.
 */
#ifndef HARBINGER_IO_HTTP_HTTP_H
#define HARBINGER_IO_HTTP_HTTP_H

#include "base/compiler.h"
#include "base/mono.h"
#include "base/text.h"

#include <stddef.h>
#include <stdint.h>

struct buf;
struct err;
struct event_base;
struct http;
struct log_sink;
struct ports;

struct http_route {
    const char *path; /* "/metrics" */
    const char *content_type;
    /* What follows '?' in the request as it came; then appends the body and returns the status (200, 503, ...). A negative value is answered with
     * 500. Runs on the loop: it must not wait for anything, and must not free the server. */
    int (*fill)(void *ctx, struct text query, struct buf *body);
    bool is_heavy;    /* it can take many milliseconds, or have megabytes */
    bool is_probe;    /* without the token, a client still gets the status, but not the body */
    bool is_unlisted; /* the index leaves it out */
};

/* A fixed file, which needs no token. Only clients that ask for HTML get the file at "/"; others get the index. */
struct http_file {
    const char *path, *content_type;
    const unsigned char *bytes;
    size_t n_bytes;
};

/* The value of NAME in a query "NAME=VALUE&...", unescaped and with a NUL behind it, appended to
 * `out`. False when there is none, or it is not well-formed, or memory is short. */
bool http_query(struct text query, const char *name, struct buf *out);

struct http_options {
    const char *listen;              /* ADDRESS:PORT, see net/address.h */
    struct ports *ports;             /* borrowed; may be NULL */
    const struct http_route *routes; /* borrowed; "/" is the server's own index */
    size_t n_routes;
    const struct http_file *files; /* borrowed */
    size_t n_files;
    /* Borrowed paths; NULL or "" for none. Without `key`, the key is in the certificate's file. */
    const char *token_file, *certificate, *key;
    void *ctx;                  /* for the routes */
    const struct log_sink *log; /* may be NULL */
    unsigned max_connections;   /* 0 means 64 */
    mono_t timeout;             /* of a connection's whole life; 0 means 5 s */
    size_t max_head_bytes;      /* of a request and its reply together; 0 means 16 KiB */
    size_t max_unread_bytes;    /* of all answers, when a heavy one is begun; 0 means 16 MiB */
};

struct http_stats {
    uint64_t accepted;    /* connections */
    uint64_t replied;     /* requests that got a reply of any status */
    uint64_t timed_out;   /* connections that were cut at the end of their time */
    uint64_t displaced;   /* connections that were cut to make room */
    uint64_t paused;      /* times that accepting stopped: connections or descriptors ran out */
    unsigned connections; /* open now */
};

/* Binds and listens. Returns 0, or ERR_INVALID, ERR_SYSTEM or ERR_NOMEM
 * with the option's name in *e and *out unchanged. `base` must outlive the server. */
int http_new(struct event_base *base, const struct http_options *options, struct http **out,
             struct err *e) MUST_CHECK;

/* Reads the token, the certificate and the key again. A changed certificate cuts the open connections. Returns 0, or
 * a negative code with *e set, and then the old ones stay in use. */
int http_reload(struct http *h, struct err *e) MUST_CHECK;

/* Cuts all connections. NULL is fine. */
void http_free(struct http *h);

/* Where it listens, with the port that the system chose: "127.0.0.1:9690", "[::1]:40123". Valid
 * until http_free. */
const char *http_address(const struct http *h);

struct http_stats http_stats(const struct http *h);

#endif
