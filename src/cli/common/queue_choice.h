/* --queue and --vhost: which queues of a configuration a command is about. */
#ifndef HARBINGER_CLI_COMMON_QUEUE_CHOICE_H
#define HARBINGER_CLI_COMMON_QUEUE_CHOICE_H

#include "cli/common/args.h"
#include "config/queues.h"

/* The rows of a command that is about a queue. */
#define QUEUE_OPTIONS                                                 \
    {"queue", "NAME", "the queue, if harbingerd serves several"},     \
    {                                                                 \
        "vhost", "NAME", "its vhost, if the name alone is not enough" \
    }

/* The arguments for conf_for_queue. They borrow from the configuration and the command line. */
struct chosen_queue {
    const struct conf_entry *entry;
    const char *vhost, *name;
};

struct queue_choice {
    struct chosen_queue *v;
    size_t n;
    bool
        omits_globs; /* the queues of entries with `match` were meant too, but have no names here */
};

/* Each function below returns CLI_OK, or an exit code after printing the reason. */

/* Checks that --queue and --vhost, if given, can be names. */
int queue_options_check(const struct args *w) MUST_CHECK;

/* Chooses the queue that --queue names, or else all named queues, limited by --vhost. Call queue_choice_fini
 * in any case. */
int queue_choose(const struct args *w, const struct conf *c, struct queue_choice *out) MUST_CHECK;
void queue_choice_fini(struct queue_choice *choice);

/* Writes a chosen queue's configuration into raw memory. On failure *out is all zero. */
int queue_conf(const struct conf *c, const struct chosen_queue *q, struct conf *out) MUST_CHECK;

/* For a command that needs exactly one queue: writes its configuration into raw memory. On failure *out is all zero. */
int queue_choose_one(const struct args *w, const struct conf *c, struct conf *out) MUST_CHECK;

/* The same, but it first loads the configuration as rabbit_conf does. Without `files` the command does not log in, and
 * also takes a configuration without a list, such as the one beside an old journal. */
int queue_load_one(const struct args *w, bool files, struct conf *out) MUST_CHECK;

/* Prints "queue 'NAME' in vhost 'VHOST'" on standard output. */
void queue_print(const struct chosen_queue *q);

#endif
