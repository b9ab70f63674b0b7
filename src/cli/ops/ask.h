/* Questions that several commands put to RabbitMQ. Each runs the loop until it has its answer. */
#ifndef HARBINGER_CLI_OPS_ASK_H
#define HARBINGER_CLI_OPS_ASK_H

#include "check/check_run.h"
#include "cli/common/rabbit.h"
#include "io/amqp/topology.h"

/* When a consumer has got no message for this long, the rest was purged or another consumer has it. */
#define ASK_SILENCE_FOR (5 * MONO_S)

/* For a few requests to RabbitMQ or its management API. Each has a shorter limit of its own. */
#define ASK_PATIENCE (60 * MONO_S)

struct queue_count {
    bool exists;
    uint32_t ready, consumers;
};

/* These return false if RabbitMQ has refused or not answered, and r->why says why. A missing queue is no failure. */
bool ask_count(struct rabbit *r, const char *queue, struct queue_count *out) MUST_CHECK;
bool ask_facts(struct rabbit *r, const char *queue, struct queue_facts *out) MUST_CHECK;

enum ask_end { ASK_UNANSWERED, ASK_LOST, ASK_ANSWERED };

enum { ASK_MOST_AT_ONCE = 4 };

/* Runs up to ASK_MOST_AT_ONCE jobs side by side. The caller sets each job's facts and what it asks for, and zeroes the rest. */
enum ask_end ask_check_facts(struct rabbit *r, struct check_run_job jobs[], size_t n,
                             mono_t limit_for) MUST_CHECK;

/* The exit code for r->why. */
int ask_exit_code(const struct rabbit *r);

/* Prints r->why, and returns the exit code for it. */
int ask_failed(const struct rabbit *r);

#endif
