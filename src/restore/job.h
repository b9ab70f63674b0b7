/* A delivery from the work queue or a spill queue, and what the mover publishes for it. Pure. */
#ifndef HARBINGER_RESTORE_JOB_H
#define HARBINGER_RESTORE_JOB_H

#include "config/conf.h"
#include "io/amqp/copy.h"

struct restore_job {
    struct message *message; /* as its producer sent it */
    struct copy_history history;
    bool is_plain; /* it goes back without the headers of a copy */
    /* NULL unless a requeue could exceed the work queue's delivery limit. If the job cannot be
     * moved, this message is published to its own address, which leads to the work queue alone. */
    struct message *replacement;
    bool is_copied; /* RabbitMQ has confirmed one of the two */
    uint64_t tag;
};

struct restore_context {
    const struct conf *conf;
    const struct queue_facts *intake;
    const char *login; /* Harbinger's user */
    struct server_version version;
};

/* Both take `m`, and return 0 or ERR_NOMEM. After an error, `out` owns nothing. */
int restore_job_from_work(const struct restore_context *c, struct message *m,
                          struct restore_job *out) MUST_CHECK;
int restore_job_from_spill(const struct restore_context *c, const char *queue, struct message *m,
                           struct restore_job *out) MUST_CHECK;
void restore_job_fini(struct restore_job *job);

#endif
