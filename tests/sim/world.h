/*
 * A deterministic simulation of one queue: a model of RabbitMQ, up to three replicas that run the real hold_step, workers,
 * a producer and faults. The seed decides everything, so a run can be repeated exactly.
 *
 *   world.c    the clock, events and connections     scenario.c     what the seed decides, and the faults
 *   rabbit.c   RabbitMQ                              replica.c      a daemon: it gathers facts and carries out decisions
 *   workers.c  workers, and the proxy's part         intake.c       a daemon's subscriptions and held jobs
 *   plants.c   bugs that are put in on purpose       invariants.c   what must hold, and the exceptions
 */
#ifndef HARBINGER_TESTS_SIM_WORLD_H
#define HARBINGER_TESTS_SIM_WORLD_H

#include "base/compiler.h"
#include "base/rng.h"
#include "core/hold/hold.h"

enum {
    MAX_REPLICAS = 3,
    MAX_WORKERS = 10,
    MAX_JOBS = 160,
    MAX_MESSAGES = 512, /* faults duplicate jobs */
    MAX_FAULTS = 6,
    MAX_LIVE = 256, /* subscriptions at a time */
    /* A run that needs more than one of these goes round in circles. */
    MAX_SUBSCRIPTIONS = 4096,
    MAX_DELIVERIES = 8192,
    MAX_PENDING = 2048,
    MAX_EVENTS = 500000,
};

#define START         (1 * MONO_S)
#define FORGETS_AFTER (5 * MONO_S) /* a silent replica */

struct world;

/* ---- events ---- */

struct event;
typedef void handler(struct world *w, const struct event *e);

struct event {
    handler *run;
    void *object;
    uint32_t a, b;
    struct replica *host;          /* the event waits while this daemon is frozen */
    const struct connection *over; /* a frame waits while its link is cut */
    const uint32_t *epoch;         /* the event is dropped if this number changes */
    uint32_t epoch_was;
};

struct appointment {
    mono_t at;
    uint32_t serial, slot;
};

/* Frames arrive in order. Those that are under way when the connection breaks are lost. */
struct connection {
    struct replica *replica; /* NULL for a foreign worker */
    struct worker *worker;   /* NULL for an intake */
    mono_t latency;
    bool is_open;
    uint32_t epoch;
    /* The subscriptions that the client knows of: open ones, and ended ones with unsettled deliveries. */
    struct subscription *known[MAX_LIVE];
    unsigned n_known;
};

/* ---- jobs ---- */

struct job {
    mono_t takes;
    mono_t returned_at;  /* a replica has given it back */
    mono_t waits_since;  /* its publication, or the end of its latest start */
    unsigned n_messages; /* in RabbitMQ */
    unsigned n_starts, n_excuses, n_returns;
    bool is_settled;
};

struct message {
    struct job *job;
    bool is_marked;   /* as redelivered */
    unsigned n_spent; /* the deliveries that a crash loop has cost it in a backlog */
};

/* A basic.get that has found a job counts as a cancelled subscription. */
struct subscription {
    struct connection *connection;
    uint32_t prefetch;
    bool is_exclusive;
    /* at RabbitMQ */
    bool is_active;
    uint32_t n_unacked;
    mono_t cancelled_at;
    bool lacked_copies; /* when it was cancelled, worn jobs could not be copied */
    /* at the client */
    bool is_confirmed, is_cancelling, has_ended;
    uint32_t n_unsettled;
};

enum held_state { HELD_WAITING, HELD_RUNNING, HELD_RETURNING, HELD_FINISHED };

struct delivery {
    struct message message;
    struct subscription *subscription;
    /* at RabbitMQ */
    mono_t sent_at;
    bool is_unacked;
    bool has_arrived;
    bool may_repeat; /* a worker runs it or has finished it, or its copy is published */
    /* at the intake */
    enum held_state state;
    struct delivery *tag; /* itself, or its redelivery; NULL while that is awaited */
    struct worker *worker;
    bool was_started, is_pinned;
};

struct rabbit {
    bool is_quorum, auto_delete, hides_arguments;
    mono_t expires, used_at;
    bool is_deleted;
    struct message ready[MAX_MESSAGES], spilled[MAX_MESSAGES], stranded[MAX_MESSAGES];
    unsigned n_ready, n_spilled, n_stranded;
    struct subscription
        *live[MAX_LIVE]; /* active ones, and cancelled ones with unacked deliveries */
    unsigned n_live, turn;
    struct delivery *unacked[MAX_MESSAGES];
    unsigned n_unacked;
};

/* ---- workers ---- */

enum worker_kind { WORKER_CONSUMER, WORKER_POLLER, WORKER_BOUND };
enum worker_form { FORM_LOCAL, FORM_REAL, FORM_JOINING };

struct worker {
    enum worker_kind kind;
    struct replica *replica; /* NULL: it is foreign */
    struct connection connection;
    uint32_t prefetch;
    bool is_exclusive;
    mono_t polls_every;
    int n_absences; /* the reasons for which it is away */
    bool is_connected;
    uint32_t epoch;
    mono_t connected_at, room_since;
    enum worker_form form;
    struct subscription *subscription;
    bool is_getting;
    uint32_t n_jobs;
};

/* ---- faults ---- */

enum fault_kind {
    FAULT_FOREIGN,
    FAULT_WORKER_AWAY,
    FAULT_WORKERS_AWAY,
    FAULT_LINK,
    FAULT_LOGIN,
    FAULT_PERMISSION,
    FAULT_RULE,
    FAULT_SHADOW,
    FAULT_BYPASS,
    FAULT_DRAIN,
    FAULT_STOP,
    FAULT_CRASH,
    FAULT_REMOVED,
    FAULT_OLD_VERSION,
    FAULT_STALL,
    FAULT_WEDGE,
    FAULT_COPIES,
    FAULT_PIN,
    FAULT_NODE,
    FAULT_FREEZE,
    FAULT_ALARM,
    FAULT_UNREACHABLE,
    FAULT_DOUBT,
    FAULT_CUT,
    FAULT_PARTITION,
    FAULT_CRASH_LOOP,
    FAULT_TIMEOUT,
    N_FAULT_KINDS
};

struct fault {
    enum fault_kind kind;
    struct replica *replica; /* NULL: it strikes all of them, or RabbitMQ */
    struct worker *worker;
    mono_t from, until;
};

/* ---- replicas ---- */

struct intake {
    struct connection connection;
    bool is_up, login_is_refused, is_refused, is_blocked;
    mono_t retries_at, awaits_until;
    mono_t heard_at;
    uint64_t n_received;
    bool has_only_returns;
    uint32_t for_workers;
    uint32_t goal; /* the prefetch that it has grown to */
    struct delivery *held[MAX_MESSAGES];
    unsigned n_held;
    unsigned n[HELD_FINISHED + 1]; /* of the held ones that have a tag */
    unsigned n_lost;
    bool suspends_lost; /* no worker gets those until they are redelivered */
    struct hold_answer answer;
    bool was_alone; /* by the latest answer */
};

struct bulletin {
    struct replica_load load;
    struct replica_stance stance;
    mono_t at; /* 0: there is none */
};

struct replica {
    int on[N_FAULT_KINDS]; /* how many faults of each kind it has */
    bool is_running, is_stopping, has_queue, is_checked, is_old;
    uint32_t epoch, timer_epoch;
    /* Until then the link is cut, or the node is parted from the queue. Frames wait meanwhile. */
    mono_t cut_until, parted_until;
    mono_t frozen_until, steps_at, tells_at, stops_by;
    struct hold hold;
    struct hold_decision decision;
    struct intake intake;
    struct hold_workers seen; /* what has happened since the last step, and the counters */
    unsigned n_spilled;       /* as of the last look */
    unsigned turn;
    struct bulletin told, heard[MAX_REPLICAS];

    /* for the invariants */
    /* The latest time that it could not talk to RabbitMQ or the other replicas. */
    mono_t troubled_at;
    mono_t stranger_at, hindered_at, allowed_at, bound_at, pinned_at;
    mono_t
        unheard_start_at; /* the first start of a held job since the queue has ceased to hear the intake */
    bool misses_partition;
    mono_t drains_until, overfull_since, obstructed_since;
};

/* ---- the world ---- */

#define INVARIANT_MAP(X)                  \
    X(INVARIANT_NONE, "none")             \
    X(INVARIANT_KEPT, "kept")             \
    X(INVARIANT_EMPTY, "empty")           \
    X(INVARIANT_SERVED, "served")         \
    X(INVARIANT_UNMARKED, "unmarked")     \
    X(INVARIANT_ONCE, "once")             \
    X(INVARIANT_LIFETIME, "lifetime")     \
    X(INVARIANT_RECOGNISED, "recognised") \
    X(INVARIANT_CALM, "calm")             \
    X(INVARIANT_CONNECTED, "connected")   \
    X(INVARIANT_UNSTRANDED, "unstranded") \
    X(INVARIANT_SPARED, "spared")         \
    X(INVARIANT_RECOVERS, "recovers")

enum invariant {
#define INVARIANT_ENUM(name, word) name,
    INVARIANT_MAP(INVARIANT_ENUM)
#undef INVARIANT_ENUM
};

/* A bug between the state machine and the model. */
struct plant {
    const char *name;
    enum invariant breaks;
    void (*in_facts)(struct hold_facts *f);
    void (*in_decision)(struct hold_decision *d);
    bool acks_before_confirm;
};

struct world {
    struct rng rng;
    const struct plant *plant;
    bool traces;
    mono_t now;
    uint32_t n_events;
    bool is_over;
    enum invariant broken;
    char complaint[200];

    struct hold_options options;
    struct rabbit rabbit;
    struct replica replicas[MAX_REPLICAS];
    struct worker workers[MAX_WORKERS];
    struct job jobs[MAX_JOBS];
    struct fault faults[MAX_FAULTS];
    unsigned n_replicas, n_workers, n_jobs, n_published, n_settled, n_faults;
    int on[N_FAULT_KINDS]; /* anywhere */
    mono_t disturbed_at;   /* a fault has begun or ended */
    mono_t calm_at;        /* the last one ends */
    mono_t worked_at, spilled_since;
    uint32_t reached[HOLD_N_STATES]; /* a bit for each obstacle that has come with the state */

    unsigned n_pending, n_slots, n_free, n_subscriptions, n_deliveries;
    uint32_t serial;
    /* The rest is not zeroed between two runs. */
    struct appointment agenda[MAX_PENDING];
    struct event slots[MAX_PENDING];
    uint32_t free_slots[MAX_PENDING];
    struct subscription subscriptions[MAX_SUBSCRIPTIONS];
    struct delivery deliveries[MAX_DELIVERIES];
};

#define FOR_EACH_REPLICA(r, w) \
    for (struct replica *r = (w)->replicas; r < (w)->replicas + (w)->n_replicas; r++)
#define FOR_EACH_WORKER(k, w) \
    for (struct worker *k = (w)->workers; k < (w)->workers + (w)->n_workers; k++)
#define TRACE(w, ...)       ((w)->traces ? world_trace(w, __VA_ARGS__) : (void)0)
#define NUMBER(w, array, p) ((int)((p) - (w)->array))

/* world.c */

/* Returns the first invariant that breaks. `plant` may be NULL. */
enum invariant world_run(struct world *w, uint64_t seed, const struct plant *plant, bool traces);
void world_trace(const struct world *w, const char *format, ...) PRINTF_LIKE(2, 3);
void world_fail(struct world *w, enum invariant broken, const char *format, ...) PRINTF_LIKE(3, 4);
void world_at(struct world *w, mono_t at, struct event e);
uint32_t world_below(struct world *w, uint32_t n);
bool world_chance(struct world *w, uint32_t percent);
mono_t world_ms(struct world *w, uint32_t least, uint32_t most);
struct subscription *world_subscription(struct world *w, struct connection *c, uint32_t prefetch);

void connection_open(struct world *w, struct connection *c);
void connection_break(struct world *w, struct connection *c);
void connection_up(struct world *w, struct connection *c, handler *run, void *object);
void connection_down(struct world *w, struct connection *c, struct event e);
void connection_know(struct world *w, struct subscription *s);
/* Forgets the subscription if it has ended and has no unsettled delivery. */
void connection_tidy(struct subscription *s);

/* scenario.c */
void scenario_make(struct world *w);

/* replica.c */
void replica_start(struct world *w, struct replica *r);
void replica_stop(struct world *w, struct replica *r);
void replica_crash(struct world *w, struct replica *r);
/* It starts again soon, and then crashes again if the fault lasts. */
void replica_crash_in_loop(struct world *w, struct replica *r);
void replica_step_at(struct world *w, struct replica *r, mono_t at);
/* A worker has come, pulled or settled. */
void replica_touch(struct world *w, struct replica *r);

/* intake.c */
handler intake_on_consume_ok, intake_on_refusal, intake_on_cancel_ok, intake_on_delivery,
    intake_on_answer, intake_on_confirm, intake_on_blocked, intake_on_checked;
void intake_connect(struct world *w, struct replica *r);
void intake_lose_link(struct world *w, struct replica *r, mono_t noticed_after);
/* The channel ends, and the link stays. */
void intake_lose_channel(struct world *w, struct replica *r);
void intake_renew_waiting(struct world *w, struct replica *r);
void intake_adjust(struct world *w, struct replica *r);
void intake_give_back(struct world *w, struct replica *r, uint32_t n);
void intake_look(struct world *w, struct replica *r);
struct hold_intake intake_facts(const struct world *w, const struct replica *r);
/* Returns the job that the worker starts, or NULL. */
struct delivery *intake_pull(struct world *w, struct replica *r, struct worker *k);
void intake_finish(struct world *w, struct replica *r, struct delivery *d);
void intake_take_back(struct world *w, struct replica *r, const struct worker *k);

/* workers.c */
handler worker_on_refusal, worker_on_cancel_ok, worker_on_delivery, worker_on_empty;
/* Connects or disconnects the worker, as its absences and its replica demand. */
void worker_review(struct world *w, struct worker *k);
void workers_move(struct world *w, struct replica *r);
void workers_serve(struct world *w, struct replica *r);
struct hold_workers workers_facts(struct world *w, const struct replica *r);

/* invariants.c */
const char *invariant_name(enum invariant i);
void check_event(struct world *w);
void check_step(struct world *w, struct replica *r, const struct hold *before);
void check_ack(struct world *w, const struct job *j);
void check_nack(struct world *w, const struct replica *r, const struct delivery *d);
void check_return(struct world *w, const struct replica *r, struct job *j);
void check_exit(struct world *w, const struct replica *r);
void check_start(struct world *w, struct job *j);
/* A worker starts a held job. Returns whether the daemon should know that its ack may be lost. */
bool check_is_reckless(struct world *w, struct replica *r);
void check_crash(struct world *w, const struct replica *r);
void check_deletion(struct world *w, bool has_expired);
void check_stranding(struct world *w, const struct delivery *d);
bool is_stranger(const struct world *w, const struct subscription *s, const struct replica *asker);

/* plants.c */
extern const struct plant plants[];
extern const size_t n_plants;

#endif
