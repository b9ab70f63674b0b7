/*
 * What a check has found out at RabbitMQ about one queue's configuration, and what it still has to ask.
 * check_run.h collects the facts, and judge.h draws the conclusions. Pure.
 *
 * A queue's type and arguments show to a user with configure permission on it, or in the management API. Policies,
 * consumers and bindings show only in the API. So without the API a check is
 * never complete, and `harbinger check` never exits with 0. RabbitMQ 3 shows a new queue's policies only after 5 to
 * 10 s, and perhaps never with management_agent.disable_metrics_collector. The daemon sees the same as the command.
 *
 * The probes cover those permissions of harbingerd(8) that the configuration needs, and those for spilling.
 */
#ifndef HARBINGER_CHECK_CHECK_FACTS_H
#define HARBINGER_CHECK_CHECK_FACTS_H

#include "base/err.h"
#include "check/management.h"
#include "check/settings.h"
#include "config/short_queue.h"
#include "config/spill.h"
#include "config/to_topology.h"
#include "core/spill/lanes.h"
#include "io/amqp/probe.h"

/* What a configuration can need from RabbitMQ. A probe tests each need. */
enum need {
    NEED_READ_INTAKE,
    NEED_READ_REPORTS,
    NEED_WRITE_DEFAULT,
    NEED_WRITE_COPIES,
    NEED_BIND_REPORTS,
    NEED_CREATE_PARKED,
    NEED_CREATE_WORK,
    NEED_CREATE_REPORTS,
    NEED_CREATE_REPORTS_EXCHANGE,
    NEED_READ_NEW_WORK,
    NEED_COUNT_WORK,
    NEED_COUNT_SHORT,
    /* The sidecar forwards without these four, but needs them to restore jobs to the intake. */
    NEED_RESTORE_READ,
    NEED_RESTORE_CREATE,
    NEED_RESTORE_WRITE,
    NEED_RESTORE_BIND,
    NEED_COUNT_UNLISTED, /* one for each name in conf.unlisted */
    NEED_CREATE_SPILL = NEED_COUNT_UNLISTED + CONF_N_UNLISTED,
    NEED_READ_SPILL,
    NEED_COUNT_SPILL, /* one for each lane */
    N_NEEDS = NEED_COUNT_SPILL + SPILL_QUEUES
};

/* It points into itself, so it must not be moved. */
struct check_facts {
    const struct conf *conf; /* borrowed */
    struct server_version version;
    const char *cluster; /* its name by AMQP; borrowed */
    bool counts_spilled; /* the owner may set it; a daemon knows its spilled jobs without asking */
    bool is_quiet;       /* the owner may set it; the probes then avoid errors in RabbitMQ's log */
    /* The owner may set it. A daemon counts the workers itself, and logs what RabbitMQ refuses during a restore. */
    bool is_of_daemon;
    bool watches_short_queue; /* such an owner sets it while it uses that queue */
    /* The owner may set it. A daemon knows more about the intake than one check can see. */
    const struct queue_facts *intake_in_force;

    /* What AMQP has shown. */
    struct topology_of wanted;
    struct topology_found found[TOPOLOGY_OF_MAX];
    bool has_topology; /* `found` and the facts in `wanted` are filled in */
    char unmet[400];   /* why the exchange of config/route.h cannot be used; "" if it can */
    struct probe probes[N_NEEDS];

    /* What the management API has answered. */
    json_t *answers;       /* by path: the body, or a string that says why there is none */
    json_t *earlier;       /* the answers before check_facts_forget_queues, or NULL */
    bool skips_statistics; /* they are asked for only if a queue's policies need them */
    char spill_queue[CONF_QUEUE_NAME_BYTES]; /* the first one */
    char short_queue[ROUTE_NAME_BYTES];      /* "" if there can be none */
    struct err no_management;   /* why the API cannot be asked; its code is 0 if it can */
    bool doubts_api;            /* it was guessed, and has never shown that it is this cluster's */
    bool has_just_answered;     /* an earlier question of this check run got an answer */
    bool intake_was_unreadable; /* the answer about the intake was cut, or was not JSON */
};

void check_facts_init(struct check_facts *e, const struct conf *c);
void check_facts_fini(struct check_facts *e);

/* Takes over the result of the daemon's own topology check, so that RabbitMQ is not asked a second time. */
void check_facts_take_topology(struct check_facts *e, const struct topology_of *checked,
                               const struct topology_found found[],
                               const struct topology_report *report);

/* The index in `wanted` of this queue or exchange, or -1 if the configuration does not need it. */
int check_facts_index(const struct check_facts *e, enum topology_kind kind, const char *name);
/* Whether AMQP has shown that the object does not exist. */
bool check_facts_lacks(const struct check_facts *e, size_t index);
/* Whether the object is missing and the daemon would create it. */
bool check_facts_awaits(const struct check_facts *e, enum topology_kind kind, const char *name);

/* The intake's rules, as far as they have been shown. */
struct queue_facts check_facts_intake_facts(const struct check_facts *e);
/* Whether the configuration spills jobs. */
bool check_facts_spills(const struct check_facts *e);

/* Writes the probe for a need. Returns false if the facts so far do not call for it. */
bool check_facts_probe_for(const struct check_facts *e, enum need need, struct probe *out);

/* Writes the next question for the management API, which borrows from the facts. Returns false if none is
 * left. `own_queues` limits the questions to what a daemon needs before its topology check. */
bool check_facts_next_question(const struct check_facts *e, bool own_queues,
                               struct management_path *out);
void check_facts_take_answer(struct check_facts *e, const struct management_path *question,
                             const struct management_answer *a);
void check_facts_forget_answers(struct check_facts *e);
/* Forgets only the answers about the intake, its bindings and the sidecar's work queues, so that these are asked for again. */
void check_facts_forget_queues(struct check_facts *e);
/* Whether the question has not been asked. It is copied to *out. */
bool check_facts_is_open(const struct check_facts *e, struct management_path question,
                         struct management_path *out);

/* The borrowed answer to a question, or NULL with the reason in *why. `why` may be NULL. */
const json_t *check_facts_answer(const struct check_facts *e, struct management_path question,
                                 const char **why);

/* Writes a queue's settings from the management API, or else from AMQP. Returns false if neither has shown
 * them. AMQP's have an empty policy if the operator says that none applies. */
bool check_facts_settings(const struct check_facts *e, const char *queue, struct settings *out);
/* Whether the API has said that there is no such queue. That counts only if it shows the intake. */
bool check_facts_shows_missing(const struct check_facts *e, const char *queue);
/* Whether the API has shown the intake's policies, or that it has none. */
bool check_facts_shows_policies(const struct check_facts *e);
/* Whether the API knows the queue, but not yet its policies. */
bool check_facts_awaits_policies(const struct check_facts *e, const char *queue);

/* The queue that a binding in the API's answer leads to, or NULL if it leads to an exchange. */
const char *check_facts_bound_queue(const json_t *binding);

#define QUESTION_QUEUE(name)    ((struct management_path){"queues", (name), ""})
#define QUESTION_EXCHANGE(name) ((struct management_path){"exchanges", (name), ""})
#define QUESTION_BINDINGS(name) ((struct management_path){"exchanges", (name), "/bindings/source"})

/* RabbitMQ 4.2 answers this with the policies that apply now. The statistics have them only after a few seconds. The answer is
 * merged into that of QUESTION_QUEUE. */
#define WITHOUT_STATISTICS   "?disable_stats=true"
#define QUESTION_RULES(name) ((struct management_path){"queues", (name), WITHOUT_STATISTICS})

/* The bindings that lead to a queue or an exchange. */
#define QUESTION_QUEUE_SOURCES(name) ((struct management_path){"queues", (name), "/bindings"})
#define QUESTION_EXCHANGE_SOURCES(name) \
    ((struct management_path){"exchanges", (name), "/bindings/destination"})

#endif
