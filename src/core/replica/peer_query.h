/*
 * A peer query lets a command ask all replicas how they serve one queue. It travels through the replicas' exchange with
 * a routing key of its own, so a release that does not know it never gets it, and no replica takes the caller for a peer.
 * Numbers and texts are written as in peer_message.h.
 *
 *   call     "HBRC"  u8 version  u64 caller  u32 round  u8 expectation  text8 queue  [u8 order  text8 kind]
 *            [u8 count, and for each addressee  u64 id  u64 deadline]  or  [text8 work queue]
 *   answer   "HBRA"  u8 version  u64 sender  u32 round  u8 flags (1 bypassed, 2 passing, 4 unordered, 8 blind, 16 obeyed,
 *            32 has a clock, 64 guarded, 128 a strange kind)
 *            u32 peers, waiting, running  text8 instance, reports queue, state, obstacle  text16 reason  [u32 jobs of the kind]
 *            [u64 clock]  [text16 conflict  [text16 advice]]
 *
 * A reader skips unknown flags, and bytes after the fields that it knows.
 * It ignores a call or an answer of a version that it does not know. This is version 1.
 *
 * Answers alone cannot show that nobody is missing: a frozen replica holds jobs and says nothing. So the caller has two
 * witnesses. A daemon consumes the queue's reports queue before it holds a job, and RabbitMQ counts those consumers. And each
 * replica that answers says how many peers it knows, which covers those with a reports queue of their own.
 *
 * An order to purge or drain must not be carried out late: a replica that wakes up after the command has ended would drop
 * newer jobs. So the caller asks first, and then addresses each replica that has answered, with a deadline on that
 * replica's own clock. It waits longer than that deadline before it gives up.
 *
 * A sidecar answers only PEER_QUERY_ASKS_SIDECARS, because it holds no job that an order could concern. It also answers a call about
 * another intake if it feeds that call's work queue. Such an answer has a conflict and no state.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_REPLICA_PEER_QUERY_H
#define HARBINGER_CORE_REPLICA_PEER_QUERY_H

#include "base/buf.h"
#include "base/mono.h"
#include "base/text.h"
#include "core/replica/share.h"

#define PEER_QUERY_KEY "roll-call" /* an answer's routing key is the caller's id */

enum { PEER_QUERY_MAX_BYTES = 4096, PEER_QUERY_NAME_BYTES = 256, PEER_QUERY_KIND_BYTES = 129 };

/* A replica that believes otherwise reads the marker again. It never takes the caller's word for it. */
enum peer_query_expectation {
    PEER_QUERY_EXPECTS_NOTHING,
    PEER_QUERY_EXPECTS_BYPASS,
    PEER_QUERY_EXPECTS_NO_BYPASS
};

/* What a replica is to do. Pausing, resuming and looking up concern a kind of job. Purging and draining have addressees. */
enum peer_query_order {
    PEER_QUERY_ONLY_ASKS,
    PEER_QUERY_PAUSES,
    PEER_QUERY_RESUMES,
    PEER_QUERY_PURGES,
    PEER_QUERY_DRAINS,
    PEER_QUERY_LOOKS_UP,
    PEER_QUERY_ASKS_SIDECARS
};

/* Whether a replica has had a job of the call's kind. */
enum peer_query_acquaintance { PEER_QUERY_KIND_MAY_EXIST, PEER_QUERY_KIND_IS_STRANGE };

#define PEER_QUERY_OBEY_WITHIN (2 * MONO_S)

struct peer_addressee {
    uint64_t id;
    uint64_t deadline; /* on its own clock */
};

struct peer_query {
    uint64_t caller; /* random; never 0 */
    uint32_t round;
    enum peer_query_expectation expects;
    char queue[PEER_QUERY_NAME_BYTES];
    enum peer_query_order order;
    char kind[PEER_QUERY_KIND_BYTES];
    struct peer_addressee to[REPLICA_MAX_PEERS + 1];
    size_t n_to;
    struct text user; /* the message's user_id, which RabbitMQ has checked; the receiver sets it */
    char work_queue[PEER_QUERY_NAME_BYTES]; /* with PEER_QUERY_ASKS_SIDECARS */
};

/* A reader cuts the texts that are too long. */
struct peer_answer {
    uint64_t sender;
    uint32_t round;
    bool is_bypassed;
    bool is_passing;   /* no job waits in the replica */
    bool is_unordered; /* its obstacle is one that the operator should hear of */
    bool is_blind;     /* RabbitMQ does not let it read the marker */
    uint32_t n_peers;  /* the other replicas that serve the queue, as far as it knows */
    uint32_t n_waiting, n_running;
    bool has_obeyed; /* the call's order */
    uint32_t
        n_of_kind; /* the running jobs of the call's kind, if that is limited; or the purged jobs */
    enum peer_query_acquaintance kind;
    bool is_guarded; /* it does not purge or drain for this caller */
    uint64_t clock;  /* the sender's, when it answered; 0 if it cannot be an addressee */
    mono_t heard_at; /* on the caller's clock; it is not sent */
    char instance[64];
    char reports_queue[PEER_QUERY_NAME_BYTES]; /* "" while it does not consume one */
    char state[16], obstacle[16], reason[768];
    char conflict[480]; /* "PROBLEM: FIX" if another intake feeds the work queue, or "" */
    char advice[480];   /* "PROBLEM; FIX" if the statuses of a sidecar's workers show one, or "" */
};

/* Each appends to `out`. Returns 0 or ERR_NOMEM. */
int peer_query_put(struct buf *out, const struct peer_query *c) MUST_CHECK;
int peer_answer_put(struct buf *out, const struct peer_answer *a) MUST_CHECK;

/* Each takes any bytes, and returns whether they are such a message. */
bool peer_query_read(struct text bytes, struct peer_query *out) MUST_CHECK;
bool peer_answer_read(struct text bytes, struct peer_answer *out) MUST_CHECK;

/* Makes the sender of `a` an addressee of a call that is sent `now`. Does nothing if it has no clock, or the call is full. */
void peer_query_address(struct peer_query *c, const struct peer_answer *a, mono_t now);
/* Whether the call addresses this replica, and has reached it in time. */
bool peer_query_binds(const struct peer_query *c, uint64_t id, mono_t now);

/* One round. Count the consumers before the call is sent: a replica that stops later then cannot stand in for a silent one. */
struct peer_answers {
    uint32_t round;
    const char *reports_queue; /* borrowed */
    uint32_t n_consumers;      /* of that queue */
    struct peer_answer answers[REPLICA_MAX_PEERS + 1];
    size_t n_answers;
};

/* Ignores an answer to another round. A second answer of the same sender replaces the first. */
void peer_answers_add(struct peer_answers *r, const struct peer_answer *a);
/* The answer of this sender, or NULL. */
const struct peer_answer *peer_answers_find(const struct peer_answers *r, uint64_t sender);
/* How many daemons are known to serve the queue and have not answered. */
uint32_t peer_answers_n_silent(const struct peer_answers *r);
/* Whether the replica has done what the caller expects. With a bypass, that includes holding no waiting job, and being able
 * to find the marker after a restart. */
bool peer_answer_meets(const struct peer_answer *a, enum peer_query_expectation expects);
/* Whether nobody is silent and every answer meets the expectation. */
bool peer_answers_meets(const struct peer_answers *r, enum peer_query_expectation expects);

#endif
