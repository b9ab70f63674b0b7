/*
 * A peer message goes from one replica to the others. Numbers are little-endian, f64 is IEEE 754, and
 * a text is its length followed by its bytes.
 *
 *   "HBRP"  u8 version  u8 flags (1 leaving)  u64 sender  u64 sequence  text8 instance
 *
 * Records follow, each as u8 type, u32 length and that many bytes:
 *
 *   1 queue     text8 name  text8 work queue  u8 flags (1 asks, 2 gone, 4 has reports, 8 capped, 16 hears all)
 *               u64 keys hash  u64 reports hash  u64 samples known  u64 summary wanted from
 *               u32 slots, held, waiting, room  f64 done, busy_s
 *               if it holds jobs at all: u8 state  u8 flags (1 insists, 2 going)  u32 consumers
 *   2 sample    u8 flags (1 timed out, 2 reported, 4 predicted)  u8 level  f64 duration_ms, estimate_ms
 *               text16 key  u16 length of the parent  text8 id
 *   3 summary   u8 count, and for each u64 sender and u64 sequence  text32 snapshot
 *   4 demand    f64 running, waiting, work_ms, slots
 *   5 fields    the bytes of fields_encode, with the choices only beside a summary
 *   6 sidecar   u32 consumers at the intake  u8 flags (1 restoring, 2 reserved, 4 objects to a pass,
 *               8 knows the backlog, 16 times the phase of its pass, 64 has met an old job)
 *               u32 shortest_ms, work_ms, age_ms, which may be missing
 *   7 worker    a worker's status, as it came through the reports queue
 *
 * The other records belong to the queue record before them. A reader skips records of unknown types,
 * unknown flags, and bytes after the fields that it knows. So a release can add to the format, and the
 * version changes only if older replicas must ignore the whole peer message. This is version 1,
 * and a reader ignores a peer message of a version that it does not know.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_REPLICA_PEER_MESSAGE_H
#define HARBINGER_CORE_REPLICA_PEER_MESSAGE_H

#include "base/buf.h"
#include "base/text.h"
#include "core/forward/forward.h"
#include "core/pipeline/pipeline.h"
#include "core/replica/demand.h"
#include "core/replica/share.h"
#include "core/replica/peer_state.h"

#define PEER_MESSAGE_VERSION       1
#define PEER_MESSAGE_SUMMARY_BYTES ((size_t)2 << 20) /* of the snapshot in a summary */
#define PEER_MESSAGE_MAX_BYTES     (PEER_MESSAGE_SUMMARY_BYTES + 4096)

/* Names have at most 255 bytes and no NUL. */
struct peer_message_head {
    uint64_t sender; /* random for each process and vhost; never 0 */
    uint64_t
        sequence; /* counts the sender's peer messages to all replicas; 0 in a peer message to one */
    struct text instance;
    bool leaving; /* this is its last peer message */
};

struct peer_message_queue {
    struct text name;
    struct text work_queue; /* that the sender publishes this queue's jobs to; may be empty */
    bool asks;              /* the other replicas should describe this queue too */
    bool gone;              /* the sender no longer serves it */
    bool has_reports;       /* the sender has received reports through its reports queue */
    bool hears_all;         /* it gets every report and status through an inbox of its own */
    uint64_t keys_hash;     /* of the options that give a key its meaning */
    uint64_t reports_hash;  /* of the reports queue's name */
    uint64_t n_known;       /* samples in the sender's predictor */
    uint64_t wants_from;    /* the replica that should send a summary, or 0 */
    struct replica_load load;
    struct peer_state peer_state;
};

/* The summary includes a replica's samples up to this peer message. */
struct peer_message_mark {
    uint64_t sender, sequence;
};

struct peer_message_summary {
    struct peer_message_mark marks[REPLICA_MAX_PEERS];
    size_t n_marks;
    struct text snapshot; /* core/predict/snapshot.h */
};

/* Each appends to `out`. Returns 0, or ERR_NOMEM or ERR_INVALID with `out` unchanged. */
int peer_message_put_head(struct buf *out, const struct peer_message_head *h) MUST_CHECK;
int peer_message_put_queue(struct buf *out, const struct peer_message_queue *q) MUST_CHECK;
int peer_message_put_sample(struct buf *out, const struct shared_sample *s) MUST_CHECK;
int peer_message_put_summary(struct buf *out, const struct peer_message_summary *s) MUST_CHECK;
int peer_message_put_demand(struct buf *out, const struct demand *d) MUST_CHECK;
int peer_message_put_fields(struct buf *out, const struct fields *f, bool with_choices) MUST_CHECK;
int peer_message_put_sidecar(struct buf *out, struct forward_announcement a) MUST_CHECK;
int peer_message_put_worker(struct buf *out, struct text status) MUST_CHECK;

/* The texts point into the peer message. */
struct peer_message_visitor {
    bool (*head)(void *ctx, const struct peer_message_head *h); /* false skips the records */
    void (*queue)(void *ctx, const struct peer_message_queue *q);
    void (*sample)(void *ctx, const struct shared_sample *s);
    void (*summary)(void *ctx, const struct peer_message_summary *s);
    void *ctx;
    void (*demand)(void *ctx, const struct demand *d);         /* may be NULL */
    void (*fields)(void *ctx, struct text bytes);              /* may be NULL */
    void (*sidecar)(void *ctx, struct forward_announcement a); /* may be NULL */
    void (*worker)(void *ctx, struct text status);             /* may be NULL */
};

/* Checks the whole peer message, which may be any bytes, and only then visits its parts. Returns 0,
 * ERR_MISMATCH for another version, or ERR_CORRUPT. */
int peer_message_read(struct text bytes, const struct peer_message_visitor *v) MUST_CHECK;

#endif
