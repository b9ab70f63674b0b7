#include "daemon/open_files.h"

#include "config/queues.h"

#include <inttypes.h>
#include <sys/resource.h>

enum {
    PER_PROCESS = 192, /* the event loop, listening sockets, HTTP clients and name lookups */
    PER_VHOST = 3,     /* two connections, and a request to the management API */
    PER_QUEUE = 4,     /* a publishing connection, the journal, a snapshot and its eventfd */
    PER_WORKER = 2     /* its connection to the proxy, and the proxy's connection to RabbitMQ */
};

static uint64_t n_needed(const struct roster *r)
{
    const struct conf *c = r->options.conf;
    uint64_t n =
        PER_PROCESS + (uint64_t)PER_QUEUE * r->n_members + PER_VHOST * list_length(&r->vhosts);
    if (!conf_uses_backend(c, CONF_BACKEND_PROXY))
        return n;
    if (c->proxy.listen[0] != '\0')
        n += (uint64_t)PER_WORKER * c->proxy.max_connections;
    if (c->rpc.listen[0] != '\0')
        n += c->rpc.max_connections;
    return n;
}

void open_files_check(const struct roster *r)
{
    struct rlimit limit;
    uint64_t needed = n_needed(r);
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= needed)
        return;
    log_event(r->options.log, LOG_WARN, "open_files.low",
              "limit=%" PRIu64 " needed=%" PRIu64 " effect=" LOG_Q " fix=" LOG_Q,
              (uint64_t)limit.rlim_cur, needed, "at the limit, new connections and snapshots fail",
              "raise the hard limit (LimitNOFILE, ulimit -Hn), or lower proxy.max_connections and "
              "rpc.max_connections");
}
