/*
 * What must exist at RabbitMQ, declared or checked on throw-away channels of a link. Nothing is
 * ever deleted or declared differently from what exists.
 *
 * Each object in turn: asked for passively; missing (404) is created (declare) or a problem
 * (check). What exists is then declared once more as configured, which changes nothing: an equal
 * one is left as it is, a different one is refused with 406, whose words become a line such as:
 * queue 'harbinger.work' exists with x-max-priority 10, configured 2.
 *   - Arguments that nobody configured are the user's business (a dead-letter exchange, a length):
 *     they are taken over and it is asked again, so that what matters is still compared.
 *   - A queue or exchange of the user's own may be anything; it is asked further only because a
 *     stream as a queue is a problem, and an alternate exchange a warning: what that takes is
 *     confirmed and never returned.
 *   - 403 (no configure permission) leaves what the passive question told, with a note.
 *   - From RabbitMQ 4.2.6 on even the passive question needs a permission. A 403 to it is a note too:
 *     the object is assumed to exist.
 *   - Each refusal is an error in RabbitMQ's log. So a queue is first declared as the caller guesses it. If RabbitMQ
 *     refuses that, the questions start from nothing.
 *   - Bindings cannot be asked for: `declare` binds (idempotent), `check` notes nothing.
 *
 * A queue's type, auto-delete flag and x-delivery-limit (struct queue_facts) are written to
 * `job.facts`, one per object, as each object is finished. Until then an entry keeps the value of the
 * previous run, so the caller starts them zeroed and may read them at any time. The daemon has the
 * intake's in its queue's `topology.facts[0]`, which its survey keeps fresh.
 *
 * RabbitMQ does not record who has created a queue, so any queue may be the user's, and is never deleted or declared
 * anew. The only exceptions are the reports, parked and spill queues whose names Harbinger has derived
 * (queue/queue_own.c), and the detour of reroute.h.
 *
 * The permissions in harbingerd(8) work on every version. With fewer, an object that is only assumed to exist is logged
 * as `topology.note`, and the daemon can neither create it nor report its length.
 */
#ifndef HARBINGER_IO_AMQP_TOPOLOGY_H
#define HARBINGER_IO_AMQP_TOPOLOGY_H

#include "base/compiler.h"
#include "io/amqp/link.h"
#include "io/amqp/loss.h"
#include "io/amqp/queue_facts.h"
#include "io/amqp/shape.h"

#include <stddef.h>
#include <stdint.h>

struct topology;

/* How the line about a missing object ends. */
#define TOPOLOGY_MISSING "does not exist"

enum topology_kind {
    TOPOLOGY_QUEUE,
    TOPOLOGY_EXCHANGE,
    TOPOLOGY_BINDING,
    TOPOLOGY_EXCHANGE_ACCESS, /* the read and write permissions on an exchange, which need not exist */
    TOPOLOGY_QUEUE_ACCESS,    /* the permissions to bind a queue to the exchange `type` */
};

/* The type that a missing queue is created with. A queue that exists may have any type. */
enum topology_creation {
    TOPOLOGY_AS_DEFAULT, /* what the arguments say; classic for priorities; else the vhost's default */
    TOPOLOGY_AS_CLASSIC,
    /* As safe as the job's first object: classic if that queue is classic, otherwise a quorum queue
     * without a delivery limit. */
    TOPOLOGY_AS_FIRST,
};

/* One queue argument; text NULL means the number. */
struct topology_arg {
    const char *name;
    const char *text;
    int64_t number;
};

/* Texts and arguments are borrowed until the result. */
struct topology_object {
    enum topology_kind kind;
    const char *name;    /* queue or exchange; of a binding: the queue */
    const char *type;    /* exchange: "fanout", ..., or NULL: one of the user's own, whose kind is
                         found out; of a binding: the exchange it binds to */
    bool transient;      /* not durable */
    bool any_arguments;  /* a queue of the user's own: only that it exists matters, whatever its
                                arguments */
    bool must_exist;     /* never created: missing is a problem under declare too */
    bool may_be_missing; /* if it is missing and not created, only its facts say so */
    bool
        on_demand; /* it is created by a job with expects_missing; a binding waits for the object before it */
    bool auto_delete;       /* of an exchange */
    bool is_declared_first; /* an exchange of ours: one declaration creates or compares it */
    bool optional;          /* a failure is no problem: see topology_report.unmet */
    /* An optional object that the heir can use. If it fails, only its facts say so, as `missing`, and the other such
     * objects are skipped. They all wait for the job's first object, as the heir does. */
    bool serves_heir;
    enum topology_creation creation;
    /* A missing queue gets a dead-letter exchange that does not exist, so that no policy can give it the user's. */
    bool drops_dead_letters;
    /* Only for an heir: a queue that takes over rules of the job's first object. The function adds the
     * arguments that it is created with. An heir is not created while the first object is missing or away,
     * and one that exists may have any arguments. While RabbitMQ refuses arguments with a dead-letter exchange
     * for lack of a permission, the function is asked again with a higher `n_refused`. */
    void (*inherit)(const void *ctx, struct server_version v, unsigned n_refused,
                    struct shape *shape);
    bool (*is_unwanted)(const void *ctx); /* NULL, or it says whether to skip the object */
    const void *inherit_ctx;              /* for both functions */
    const struct topology_arg *args;      /* with any_arguments: only for one that is created */
    size_t n_args;
    const char *
        option; /* of a queue: where the configuration has its name, so that a difference comes with what to
                           do about it; or NULL */
};

/* All that was found out about an object, for a caller that judges more than the configuration. */
struct topology_found {
    enum topology_queue_type type;
    bool exists;
    bool away;  /* it is there and cannot be reached now, which is all that is known */
    bool whole; /* `shape` has everything; false: no right to ask, or more than it can hold */
    struct shape shape;
};

/* What a queue is believed to be. */
struct topology_guess {
    struct shape shape; /* a quorum queue's has x-queue-type */
    bool is_untyped;    /* it is a classic queue that was declared without that argument */
};

enum topology_hint {
    TOPOLOGY_NO_HINT,
    TOPOLOGY_GUESSED,
    TOPOLOGY_KNOWN_MISSING, /* RabbitMQ is not asked */
};

enum topology_mode { TOPOLOGY_DECLARE, TOPOLOGY_CHECK, TOPOLOGY_OFF };

enum topology_result {
    TOPOLOGY_OK,       /* all is as configured */
    TOPOLOGY_PROBLEMS, /* some lines say what is not */
    TOPOLOGY_AWAY,     /* all problems are queues that cannot be reached now, since their node or
                        * process is down: ask again later */
    TOPOLOGY_LOST,     /* not all was asked: the link went, no answer within the limit, no channel
                        * number left, no memory; ask again when the link is up */
};

struct topology_report {
    enum topology_result result;
    const char *problems; /* terminated lines, "" when there are none; valid during the callback */
    const char *warnings; /* what works and yet may lose messages or their order: an alternate
                             exchange, a queue that drops what is too much or has no priorities */
    const char *notes;    /* what was created, what could not be compared */
    const char *unmet;    /* why the first optional object that failed did, "" when none did; the
                             optional objects after it were skipped */
    bool
        postponed; /* an heir was not created yet, and the optional objects after it were skipped */
};

struct topology_job {
    enum topology_mode mode;
    const struct topology_object *objects;
    size_t n_objects;
    /* The queues are created without asking first, which would be an error in RabbitMQ's log. One that exists is taken
     * as it is. */
    bool expects_missing;
    enum topology_queue_type
        first_type;               /* for TOPOLOGY_AS_FIRST, if the object is the first itself */
    struct queue_facts *facts;    /* NULL, or one per object; see the top of this file */
    struct topology_found *found; /* NULL, or one per object, written before `done`; its shape
                                     leaves out the configured arguments */
    /* NULL, or it may add to an object's facts, which have just been written. `shape` is NULL unless all of
     * the object's arguments are known. */
    void (*complete)(void *ctx, size_t index, const struct shape *shape);
    /* NULL, or it is asked before each queue. It writes `guess` with TOPOLOGY_GUESSED. */
    enum topology_hint (*hint)(void *ctx, size_t index, struct topology_guess *guess);
    /* NULL, or it is called before each attempt to create an heir, and may add to `shape`. If it returns true, the attempt waits for
     * topology_resume, and `shape` is valid until then or until `done`. */
    bool (*before_heir)(void *ctx, size_t index, struct shape *shape);
    void (*done)(void *ctx, const struct topology_report *report);
    void *ctx;
};

/* Starts; `done` comes once, from the loop (with TOPOLOGY_OFF also). The link must be up, else the
 * result is TOPOLOGY_LOST. Limited by 10 s per answer; then the queue is away, or, if not even the
 * channel was opened, the result is TOPOLOGY_LOST (during an alarm a connection that has published
 * is not read: use the consuming link). The job is copied, its objects are borrowed until the
 * result. Returns 0 or ERR_NOMEM. */
int topology_run(struct link *l, const struct topology_job *job, struct topology **out) MUST_CHECK;
/* See `before_heir`. */
void topology_resume(struct topology *t);
/* After `done` or before (then it does not come). May be called in it. NULL does nothing. */
void topology_free(struct topology *t);

#endif
