#include "client/admin.h"

#include "client/unary.h"

int admin_stats(struct peer *p, HarbingerRpc__StatsResponse **out, struct hb_rpc_error *e)
{
    HarbingerRpc__StatsRequest r = HARBINGER_RPC__STATS_REQUEST__INIT;
    return unary_call(p, "Stats", &r.base, &harbinger_rpc__stats_response__descriptor, out, e);
}

int admin_inspect(struct peer *p, int32_t limit, int32_t offset,
                  HarbingerRpc__InspectDlqResponse **out, struct hb_rpc_error *e)
{
    HarbingerRpc__InspectDlqRequest r = HARBINGER_RPC__INSPECT_DLQ_REQUEST__INIT;
    r.limit = limit;
    r.offset = offset;
    return unary_call(p, "InspectDlq", &r.base, &harbinger_rpc__inspect_dlq_response__descriptor,
                      out, e);
}

int admin_redrive(struct peer *p, const char *id, uint32_t limit, uint64_t *n,
                  struct hb_rpc_error *e)
{
    HarbingerRpc__RedriveDlqRequest r = HARBINGER_RPC__REDRIVE_DLQ_REQUEST__INIT;
    HarbingerRpc__RedriveDlqResponse *answer;
    r.message_id = unconst(id);
    r.limit = limit;
    int status = unary_call(p, "RedriveDlq", &r.base,
                            &harbinger_rpc__redrive_dlq_response__descriptor, &answer, e);
    if (status != HB_RPC_OK)
        return status;
    *n = answer->redriven;
    harbinger_rpc__redrive_dlq_response__free_unpacked(answer, NULL);
    return HB_RPC_OK;
}

int admin_purge(struct peer *p, const char *id, uint64_t *n, struct hb_rpc_error *e)
{
    HarbingerRpc__PurgeDlqRequest r = HARBINGER_RPC__PURGE_DLQ_REQUEST__INIT;
    HarbingerRpc__PurgeDlqResponse *answer;
    r.message_id = unconst(id);
    int status = unary_call(p, "PurgeDlq", &r.base, &harbinger_rpc__purge_dlq_response__descriptor,
                            &answer, e);
    if (status != HB_RPC_OK)
        return status;
    *n = answer->purged;
    harbinger_rpc__purge_dlq_response__free_unpacked(answer, NULL);
    return HB_RPC_OK;
}

int admin_drain(struct peer *p, HarbingerRpc__DrainResponse **out, struct hb_rpc_error *e)
{
    HarbingerRpc__DrainRequest r = HARBINGER_RPC__DRAIN_REQUEST__INIT;
    return unary_call(p, "Drain", &r.base, &harbinger_rpc__drain_response__descriptor, out, e);
}

int admin_purge_intake(struct peer *p, const char *queue, uint64_t *n, struct hb_rpc_error *e)
{
    HarbingerRpc__PurgeRequest r = HARBINGER_RPC__PURGE_REQUEST__INIT;
    HarbingerRpc__PurgeResponse *answer;
    r.queue = unconst(queue);
    int status =
        unary_call(p, "Purge", &r.base, &harbinger_rpc__purge_response__descriptor, &answer, e);
    if (status != HB_RPC_OK)
        return status;
    *n = answer->purged;
    harbinger_rpc__purge_response__free_unpacked(answer, NULL);
    return HB_RPC_OK;
}
