/* Reads a message of the reports exchange, which has ack reports, a worker's status, or both (docs/protocol.md). */
#ifndef HARBINGER_QUEUE_LEARN_REPORT_MESSAGE_H
#define HARBINGER_QUEUE_LEARN_REPORT_MESSAGE_H

#include "core/pipeline/report.h"
#include "io/amqp/message.h"

/* Calls `each` as report_parse does. A message that has not come through `exchange` counts as one malformed report. */
void report_message_read(const struct message *m, const char *exchange, report_fn *each, void *ctx);
/* Returns an empty text if it has no status that counts. */
struct text report_message_status(const struct message *m, const char *exchange);
bool report_message_is_only_status(const struct message *m);

#endif
