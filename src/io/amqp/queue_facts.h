/*
 * A queue's true type, and what else decides the cost of returning a message to it. Pure.
 *
 * AMQP has no question for the type, and an accepted declaration proves little. RabbitMQ adds the
 * vhost's default type to a declaration that names none, and with
 * quorum_queue.property_equivalence.relaxed_checks_on_redeclaration a quorum queue accepts "classic".
 * So a queue that exists is declared with probes, which RabbitMQ compares but would refuse for a new
 * queue. A probe therefore cannot recreate a queue that has just been deleted.
 *
 *   1. x-queue-type "classic" as a byte array instead of a string. It equals the argument of a classic
 *      queue, does not trigger the relaxed checks, and is otherwise refused with the real argument.
 *   2. A queue without that argument is usually classic, but 3.13 applies the node's default type
 *      without recording it. RabbitMQ compares only the arguments that the queue's type knows, so the
 *      second probe adds one that only quorum queues know and one that only streams know.
 *
 * The declarations that follow, for the other arguments of a quorum queue, send its type as a byte array too.
 */
#ifndef HARBINGER_IO_AMQP_QUEUE_FACTS_H
#define HARBINGER_IO_AMQP_QUEUE_FACTS_H

#include "io/amqp/server_version.h"
#include "io/amqp/shape.h"

#include <stdint.h>

/* Unknown: the queue could not be asked (no configure permission, `topology: off`), or its type comes
 * from a plugin. */
enum topology_queue_type { TOPOLOGY_UNKNOWN, TOPOLOGY_CLASSIC, TOPOLOGY_QUORUM, TOPOLOGY_STREAM };

/* A numeric setting of a queue. */
struct queue_number {
    bool is_set;
    int64_t value;
};

/* From RabbitMQ 4.3 on, a quorum queue can keep a returned message back for a while. */
struct queue_retry_delay {
    const char *type; /* static: "all", "failed" or "returned"; NULL if nothing is delayed */
    int64_t min_ms, max_ms;
};

#define RETRY_DELAY_TYPE "x-delayed-retry-type"
#define RETRY_DELAY_MIN  "x-delayed-retry-min"
#define RETRY_DELAY_MAX  "x-delayed-retry-max"

#define CONSISTENT_HASH "x-consistent-hash"
#define MODULUS_HASH    "x-modulus-hash"

/* Whether a queue is bound to an exchange that keeps the jobs with one key together. */
enum queue_partition {
    PARTITION_NONE,      /* as far as anyone can see */
    PARTITION_UNDECIDED, /* the management API is about to tell */
    PARTITION_CONSISTENT_HASH,
    PARTITION_MODULUS_HASH,
};

/* Whether the daemon knows the intake's policies (check/policy_watch.h). */
enum policy_sight {
    POLICIES_SEEN,    /* or the operator says that none applies */
    POLICIES_FADING,  /* what it has seen last still counts, but the operator must act */
    POLICIES_AWAITED, /* it leaves the queue alone, and has no cause for a warning yet */
    POLICIES_UNSEEN,  /* it leaves the queue alone */
};

/* The rules that RabbitMQ applies to a queue. All zero when nothing could be seen. AMQP shows the arguments
 * to a user with configure permission, and policies to nobody. */
struct queue_facts {
    enum topology_queue_type type;
    bool missing;         /* RabbitMQ has no such queue */
    bool away;            /* its node or its process is down */
    bool exclusive;       /* it belongs to another connection */
    bool arguments_known; /* so a rule that is not set below is not an argument */
    bool policies_known;  /* the values below include what policies set, or none applies */

    bool auto_delete;
    bool expires; /* RabbitMQ deletes it when it has been unused for a while */
    bool single_active;
    bool has_delivery_limit; /* these two are the setting; queue_delivery_limit has its effect */
    int64_t delivery_limit;
    struct queue_number message_ttl_ms, max_length, max_length_bytes, consumer_timeout_ms;
    struct queue_retry_delay retry_delay; /* as it is set; see queue_delays_retries */
    uint8_t max_priority;                 /* x-max-priority of a classic queue; 0 if it has none */
    bool has_dead_letters;
    char dead_letter_exchange[256];
    bool has_dead_letter_key;
    char dead_letter_key[256];
    /* At a length limit it drops jobs, instead of refusing new ones. */
    bool drops_head;
    /* The strategy at-least-once is in force, so it keeps a dead letter that the target refuses. */
    bool keeps_dead_letters;
    /* What a policy sets can change, unlike an argument. */
    bool dead_letters_by_policy; /* the exchange or the key */
    bool delivery_limit_by_policy;
    bool overflow_by_policy;
    struct queue_number ttl_argument_ms;
    /* Queues with the same effective policy have the same digest. It is 0 without a policy. */
    uint64_t policy_digest;
    /* So do queues on the same node. It is 0 unless the management API has shown the node. */
    uint64_t node_digest;
    bool is_mirrored; /* a classic queue of RabbitMQ 3, by a policy */

    bool unreadable; /* an answer about its arguments was cut or could not be read */
    /* Only the daemon's check and check/sightings.h set the rest, and only for the intake. */
    uint64_t consumer_quota; /* see link_consumer_quota */
    enum policy_sight policy_sight;
    enum queue_partition partition;
    bool has_unknown_rule; /* intake.ignore_rules does not list it either */
    bool unknown_is_policy;
    char unknown_rule[128]; /* in printable ASCII, perhaps cut */
};

/* The TTL that Harbinger applies to the jobs that it has taken. A policy that it no longer sees may be gone, and must drop no job. */
static inline struct queue_number queue_ttl_ms(const struct queue_facts *f)
{
    return f->policy_sight == POLICIES_UNSEEN ? f->ttl_argument_ms : f->message_ttl_ms;
}

enum queue_probe { QUEUE_PROBE_NONE, QUEUE_PROBE_TYPE, QUEUE_PROBE_UNTYPED };

#define QUEUE_PROBE_QUORUM_ARG "x-quorum-initial-group-size"
#define QUEUE_PROBE_STREAM_ARG "x-initial-cluster-size"

/* The type with this name in x-queue-type. */
enum topology_queue_type queue_type_named(struct text name);

/* A declaration with `*probe` was refused over `d`. True when that answers the probe: `*probe` is then the
 * next one to send, `*type` is set if it is known now, and the type's argument is in `shape`. */
bool queue_probe_take(enum queue_probe *probe, const struct difference *d, struct shape *shape,
                      enum topology_queue_type *type);

/* The facts of a queue of this type and shape. */
struct queue_facts queue_facts_of(enum topology_queue_type type, const struct shape *shape);

/* Whether the arguments that RabbitMQ compares for classic and quorum queues alike are the same, as far as the facts
 * show them. RabbitMQ's relaxed checks compare them too. */
bool queue_arguments_agree(const struct queue_facts *a, const struct queue_facts *b);
bool queue_facts_equal(const struct queue_facts *a, const struct queue_facts *b);

/* Of a quorum queue, from RabbitMQ 4.0 on. */
enum { QUEUE_DEFAULT_DELIVERY_LIMIT = 20 };

/* How often a message can return to a queue. The next return dead-letters or drops it. */
struct delivery_limit {
    enum {
        DELIVERY_LIMIT_NONE,
        DELIVERY_LIMIT_EXPLICIT, /* by an argument or a policy */
        DELIVERY_LIMIT_DEFAULT,
        DELIVERY_LIMIT_UNKNOWN, /* the queue's type is */
    } kind;
    uint64_t returns; /* 0 unless it is explicit or the default */
    bool
        is_negative; /* as it is set. From RabbitMQ 4.0 on that means no limit, but earlier versions take it for 0. */
};

struct delivery_limit queue_delivery_limit(const struct queue_facts *facts,
                                           struct server_version v);

/* Whether the facts have the queue's policies, and those are recent enough to count. */
bool queue_rules_are_current(const struct queue_facts *facts);

/* Whether it has a length limit, in messages or in bytes. */
bool queue_is_bounded(const struct queue_facts *facts);

/* Whether its dead letters go straight to `queue`, through the default exchange. */
bool queue_dead_letters_to(const struct queue_facts *facts, const char *queue);

/* Classic queues accept these settings, at least in a policy, and ignore them. */
bool queue_asks_for_retry_delay(const struct queue_facts *facts);
/* So do older versions, until the cluster is upgraded. */
bool queue_delays_retries(const struct queue_facts *facts, struct server_version v);

/* How a queue orders messages by their `priority` property. */
struct queue_priorities {
    enum { PRIORITIES_NONE, PRIORITIES_STRICT, PRIORITIES_TWO } kind;
    uint8_t highest;  /* the highest rank */
    uint8_t standard; /* the priority of a message without one */
};

/* With PRIORITIES_TWO, RabbitMQ serves this many high messages for each normal one. */
enum { QUEUE_HIGH_PER_NORMAL = 2 };

struct queue_priorities queue_priorities_of(const struct queue_facts *facts,
                                            struct server_version v);
/* A message's rank from 0 to `highest`; higher ranks go first. `priority` is negative if the message has none. */
uint8_t queue_priority_rank(struct queue_priorities p, int64_t priority);

/* Adds the arguments for a new queue that keeps messages as safely as a queue of type `like`, however often
 * they are returned. */
void queue_shape_like(struct shape *shape, enum topology_queue_type like, struct server_version v);

/* What a quorum queue of this version lacks for priorities up to `highest`, as words that follow its name.
 * NULL when it keeps them all apart. */
const char *queue_quorum_priorities(struct server_version v, int64_t highest);

/* Whether this value of x-overflow (NULL: not set) makes a full queue of this type refuse new messages
 * instead of dropping old ones. */
bool queue_rejects_when_full(enum topology_queue_type type, const char *overflow);

#endif
