/*
 * harbinger check: what is found at RabbitMQ, held against what is known to go wrong. check.c reads the configuration
 * and prints, check_rabbit.c asks RabbitMQ, check_queue.c judges one queue.
 */
#ifndef HARBINGER_CLI_OPS_CHECK_H
#define HARBINGER_CLI_OPS_CHECK_H

#include "base/compiler.h"
#include "base/err.h"
#include "config/conf.h"
#include "io/amqp/server_version.h"

#include <jansson.h>
#include <stdbool.h>

struct management;

struct check {
    struct conf conf;
    struct management *management; /* NULL: there is none */
    struct err no_management;      /* why */
    json_t *findings;              /* objects: where, what, fix */
    json_t *unseen;                /* objects: what, why */
    struct server_version version; /* from connection.start */
};

/* One line of the result: what is wrong at `where`, and what to do. */
void check_found(struct check *c, const char *where, const char *fix, const char *what, ...)
    PRINTF_LIKE(4, 5);
/* What could not be looked at, and why. */
void check_unseen(struct check *c, const char *what, const char *why);

/* Asks RabbitMQ for all that the configuration names, and judges it. */
void check_rabbit(struct check *c);

enum check_role { CHECK_INTAKE, CHECK_WORK, CHECK_PARKED, CHECK_REPORTS };

/* A queue that exists. Borrowed; names of settings are as policies have them: max-length, not x-max-length. */
struct check_queue {
    enum check_role role;
    const char *name;
    const json_t *arguments;
    const json_t *policy;    /* what policies set; NULL: not known */
    const json_t *consumers; /* as the management API has them; NULL: not known */
    bool transient, auto_delete;
};

void check_queue(struct check *c, const struct check_queue *q);

bool check_is_quorum(const struct check_queue *q);

/* Jobs cannot keep their routing keys in the work queue, for this reason. `work` is NULL when nothing is known
 * about that queue. */
void check_lost_keys(struct check *c, const struct check_queue *work, const char *reason);

/* Messages are dead-lettered by the queue that workers take them from: with the harbinger backend that is the intake, else
 * the work queue. */
void check_dead_letters(struct check *c, const struct check_queue *intake,
                        const struct check_queue *work);

#endif
