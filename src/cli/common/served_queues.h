/* The queues that a running harbingerd serves, for commands whose route answers for one queue at a time. */
#ifndef HARBINGER_CLI_COMMON_SERVED_QUEUES_H
#define HARBINGER_CLI_COMMON_SERVED_QUEUES_H

#include "cli/common/http_get.h"

/* Returns an array of the queues that the command is about, which belongs to the caller; or NULL and an exit code after
 * printing the reason. Its elements have `name` and `vhost`. If there is no choice to make, as with --queue, the only
 * element is null. */
json_t *served_queues(const struct args *w, int *code);

/* As http_get, about an element of that array. */
json_t *served_queue_get(const struct args *w, const json_t *queue, const char *path, int *code);

/* Gives an answer about an element the members `queue` and `vhost`. Does nothing for null. */
void served_queue_tag(const json_t *queue, json_t *answer);

/* Prints a line "queue 'NAME' in vhost 'VHOST':" on standard output. Prints nothing for null. */
void served_queue_print(const json_t *queue);
/* Says on standard error that the output is only about the first of the queues, and names the others, if there are any. */
void served_queues_name_others(const json_t *queues);

#endif
