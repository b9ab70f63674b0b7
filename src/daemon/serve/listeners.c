#include "daemon/serve/listeners.h"

#include "daemon/serve/amqp.h"
#include "daemon/serve/grpc.h"

int listeners_serve(struct listeners *l, const struct job_source *source, struct err *err)
{
    int r = 0;
    if (l->conf->rpc.listen[0] != '\0')
        r = serve_grpc_new(l, source, &l->grpc, err);
    if (r == 0 && l->conf->proxy.listen[0] != '\0')
        r = serve_amqp_new(l, source, &l->amqp, err);
    if (r < 0)
        listeners_fini(l);
    return r;
}

void listeners_drain(struct listeners *l)
{
    l->stopping = true;
    if (l->grpc != NULL)
        rpc_server_draining(serve_grpc_server(l->grpc));
    if (l->amqp != NULL)
        proxy_server_shut(serve_amqp_server(l->amqp));
}

void listeners_close(struct listeners *l)
{
    l->stopping = true;
    if (l->grpc != NULL)
        rpc_server_shut(serve_grpc_server(l->grpc));
    if (l->amqp != NULL)
        proxy_server_shut(serve_amqp_server(l->amqp));
}

/* Disconnecting a worker calls back into the backend, which must not find a server that is half gone. */
void listeners_fini(struct listeners *l)
{
    struct serve_grpc *grpc = l->grpc;
    struct serve_amqp *amqp = l->amqp;
    l->grpc = NULL;
    l->amqp = NULL;
    serve_grpc_free(grpc);
    serve_amqp_free(amqp);
}

void listeners_review(struct listeners *l)
{
    if (l->amqp != NULL)
        proxy_server_review(serve_amqp_server(l->amqp));
}

void listeners_cancel_consumers(struct listeners *l)
{
    if (l->amqp != NULL)
        proxy_server_cancel_consumers(serve_amqp_server(l->amqp));
}

const char *listeners_not_ready(const struct listeners *l)
{
    return l->amqp != NULL ? proxy_server_unreachable(serve_amqp_server(l->amqp)) : "";
}

void listeners_reload(struct listeners *l)
{
    static const char effect[] = "the old ones stay";
    struct err err = {0};
    if (l->grpc != NULL && rpc_server_reload(serve_grpc_server(l->grpc), &err) < 0)
        log_event(l->log, LOG_ERROR, "rpc.reload", "reason=" LOG_Q " effect=" LOG_Q, err.msg,
                  effect);
    if (l->amqp != NULL && proxy_server_reload(serve_amqp_server(l->amqp), &err) < 0)
        log_event(l->log, LOG_ERROR, "proxy.reload", "reason=" LOG_Q " effect=" LOG_Q, err.msg,
                  effect);
}

uint64_t listeners_free_slots(struct listeners *l, bool *asked)
{
    return (l->grpc != NULL ? serve_grpc_free_slots(l->grpc, asked) : 0) +
           (l->amqp != NULL ? serve_amqp_free_slots(l->amqp, asked) : 0);
}

void listeners_stats(const struct listeners *l, struct listeners_stats *out)
{
    *out = (struct listeners_stats){.has_grpc = l->grpc != NULL, .has_proxy = l->amqp != NULL};
    if (out->has_grpc) {
        out->grpc_address = rpc_server_address(serve_grpc_server(l->grpc));
        out->grpc = rpc_server_stats(serve_grpc_server(l->grpc));
    }
    if (out->has_proxy) {
        out->proxy_address = proxy_server_address(serve_amqp_server(l->amqp));
        out->proxy = proxy_server_stats(serve_amqp_server(l->amqp));
    }
}

size_t listeners_proxy_clients(const struct listeners *l, size_t limit,
                               void (*each)(void *ctx, const struct proxy_client_row *row),
                               void *ctx)
{
    if (l->amqp == NULL)
        return 0;
    proxy_server_clients(serve_amqp_server(l->amqp), 0, limit, each, ctx);
    return proxy_server_stats(serve_amqp_server(l->amqp)).connections;
}
