/*
 * Decides a queue's state. The web page, `harbinger top` and `harbinger status` show it, and derive none of their own.
 *
 * The state follows the facts at once, whereas a problem waits out what may end by itself (health.h). So the state can be "no workers"
 * while no alert fires yet. Its tone is good only while Harbinger orders the jobs, a worker is there, and RabbitMQ answers.
 *
 * The module is pure. All texts are borrowed, and none is NULL unless it says so.
 */
#ifndef HARBINGER_CORE_INVENTORY_SUMMARY_H
#define HARBINGER_CORE_INVENTORY_SUMMARY_H

/* Why jobs do not flow, or are not ordered. Each text may be "". */
struct summary_cause {
    const char *obstacle; /* its public name */
    const char *why;
    const char *fix; /* "" if the list of problems has it */
};

enum summary_restore { SUMMARY_NO_RESTORE, SUMMARY_RESTORE_MOVES, SUMMARY_RESTORE_LACKS_ROOM };

struct summary_facts {
    bool is_node_down;
    const char *not_ready; /* the reason, or "" */
    bool is_unanswered;    /* by RabbitMQ */
    bool has_backlog;
    const char *condition; /* of the most urgent problem that has one, or NULL */
    bool is_outage;        /* that problem keeps jobs from getting done */
    bool is_shadow, is_static;

    /* The backend sets the rest. */
    struct summary_cause cause;
    bool is_starting, lacks_workers;
    bool is_learning, is_sorting;
    enum summary_restore restore;
    const char *in_order; /* why new jobs may not overtake, or "" */
    const char *unsorted; /* why the backlog is not sorted although that would pay, or "" */
};

/* The worst comes last. */
enum summary_tone { SUMMARY_GOOD, SUMMARY_NEUTRAL, SUMMARY_WARNING, SUMMARY_BAD };

struct summary {
    const char *state; /* a word or two, of at most 12 characters */
    enum summary_tone tone;
    const char *text; /* what happens to the jobs, in sentences */
    struct summary_cause cause;
};

struct summary summary_decide(const struct summary_facts *f);
const char *summary_tone_name(enum summary_tone tone);

#endif
