/*
 * RabbitMQ as the daemon's configuration has it, for commands that ask it: the configuration's options, and one
 * connection, which is tried once at each address. The command runs the loop itself until it has what it wants.
 */
#ifndef HARBINGER_CLI_COMMON_RABBIT_H
#define HARBINGER_CLI_COMMON_RABBIT_H

#include "base/compiler.h"
#include "cli/common/config_file.h"
#include "cli/common/queue_choice.h"
#include "config/conf.h"
#include "io/amqp/lib.h"
#include "io/amqp/link.h"
#include "io/amqp/loss.h"
#include "io/net/tls.h"

#include <event2/event.h>

/* The rows of a command that reads the configuration. */
#define RABBIT_OPTIONS                                                                             \
    CONFIG_OPTION,                                                                                 \
        {"set", "KEY=VALUE", "override one option, e.g. --set parked.queue=mine; may be repeated", \
         0, true},                                                                                 \
        QUEUE_OPTIONS

/* The configuration as harbingerd reads it; which file that is goes to standard error where nobody has named one. `files`:
 * those that a connection needs must be readable, too. ERR_CONFIG and others as there. */
int rabbit_conf(const struct args *w, bool files, struct conf *out,
                struct conf_errors *errors) MUST_CHECK;
/* Says what is wrong with it, on standard error. CLI_FAILED. */
int rabbit_conf_failed(const struct conf_errors *errors);

/* Both in one. Returns false after printing what is wrong. */
bool rabbit_load(const struct args *w, bool files, struct conf *out) MUST_CHECK;

struct rabbit {
    struct event_base *base;
    struct tls_caller tls;
    struct link *link; /* up, until `lost` */
    const struct conf *conf;
    size_t n_failed;
    bool up, lost;
    struct err why;        /* it was lost */
    uint16_t refused_with; /* the reply code, when RabbitMQ refused the last rabbit_call; else 0 */
};

/* 0; or negative with the reason in r->why, which names the address; ERR_REFUSED: the login. Borrows the
 * configuration. rabbit_close in any case. */
int rabbit_open(struct rabbit *r, const struct conf *c) MUST_CHECK;
/* What was not acknowledged goes back to its queue. A zeroed struct may be closed too. */
void rabbit_close(struct rabbit *r);

/* Calls a synchronous method on a channel of its own and waits. `reply` gets the decoded answer, which is valid in the
 * call; it may be NULL. False: refused or lost, and r->why says why (ERR_REFUSED, with RabbitMQ's words). */
bool rabbit_call(struct rabbit *r, amqp_method_number_t id, void *decoded,
                 void (*reply)(void *ctx, const void *decoded), void *ctx) MUST_CHECK;

#define RABBIT_CELERY_QUEUE "celery" /* Celery's default queue */

/* Whether a Celery worker has declared its control exchange in the vhost. Also false if RabbitMQ does not show it. */
bool rabbit_has_celery_control(struct rabbit *r);

/* Runs the loop until *done, at most for so long. False: it is not done, and r->why says why. */
bool rabbit_run(struct rabbit *r, const bool *done, mono_t limit_for) MUST_CHECK;

#endif
