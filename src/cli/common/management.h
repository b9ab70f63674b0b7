/* RabbitMQ's management API, at the configuration's management.uri, for what AMQP does not tell. */
#ifndef HARBINGER_CLI_COMMON_MANAGEMENT_H
#define HARBINGER_CLI_COMMON_MANAGEMENT_H

#include "base/compiler.h"
#include "base/err.h"
#include "config/conf.h"

#include <jansson.h>

struct management;

/* Asks once, to see that the API answers. 0; or negative with the reason in *e: no URI, a wrong one, no password, no answer. */
int management_new(const struct conf *c, struct management **out, struct err *e) MUST_CHECK;
void management_free(struct management *m);

/* What "/api/KIND/VHOST/NAME" answers; `rest` may follow it. The virtual host is amqp.uri's. The caller owns it; NULL:
 * the reason is in *e, ERR_REFUSED where the API said so. */
json_t *management_get(struct management *m, const char *kind, const char *name, const char *rest,
                       struct err *e);

#endif
