/* What the files of the judge share. */
#ifndef HARBINGER_CHECK_JUDGE_INTERNAL_H
#define HARBINGER_CHECK_JUDGE_INTERNAL_H

#include "check/judge.h"
#include "config/step_aside.h"

/* RabbitMQ's own for quorum queues, from 4.0 on. */
struct judge {
    const struct conf *conf;
    const struct check_facts *check_facts;
    struct verdict *verdict;
    const struct step_aside *aside; /* NULL unless Harbinger steps aside for the intake */
};

enum judged_role { JUDGED_INTAKE, JUDGED_WORK, JUDGED_PARKED, JUDGED_REPORTS, N_JUDGED_ROLES };

struct judged_queue {
    enum judged_role role;
    char where[300]; /* "queue 'NAME'" */
    struct settings settings;
    struct queue_facts facts; /* all zero if the settings are unknown */
};

/* judge_queue.c: what loses jobs or their order in one queue. */
void judge_queue(const struct judge *j, const struct judged_queue *q);
/* The consumers of a work queue that take many jobs at once. Without `trusts_prefetch`, only automatic acks count. */
void judge_consumers(const struct judge *j, const struct judged_queue *q, bool trusts_prefetch);
/* Bindings that let jobs into the work queue without Harbinger. */
void judge_work_bindings(const struct judge *j, const struct judged_queue *work);
/* Jobs cannot keep their routing keys in the work queue, for this reason. */
void judge_lost_keys(const struct judge *j, const struct judged_queue *intake,
                     const struct judged_queue *work, const char *reason);

/* judge_rules.c: what becomes of the intake's rules. */
void judge_rules(const struct judge *j, const struct judged_queue *intake,
                 const struct judged_queue *work);
/* Returns false if Harbinger does not step aside for the intake. */
bool judge_steps_aside(const struct check_facts *e, struct step_aside *out);

/* judge_policies.c */
void judge_policies(const struct judge *j, const struct judged_queue *intake);

/* judge_spill.c */
void judge_spill(const struct judge *j, const struct judged_queue *intake);

/* judge_permissions.c */
void judge_permissions(const struct judge *j);

#endif
