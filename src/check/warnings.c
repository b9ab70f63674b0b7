#include "check/warnings.h"

#include "config/exposure.h"
#include "config/step_aside.h"
#include "core/forward/forward.h"
#include "io/http/json.h"

#include <inttypes.h>
#include <stdio.h>

json_t *warnings_json(const struct conf *c)
{
    struct exposure found[EXPOSURE_MAX];
    size_t n = exposure_find(c, found);
    json_t *all = json_array();
    for (const struct exposure *e = found; e < found + n; e++) {
        json_t *what = json_sprintf("%s is not a loopback address, so %s", e->address, e->risk);
        json_t *one = json_pack("{s:s, s:o, s:s}", "where", e->option, "what", what, "fix", e->fix);
        if (json_array_append_new(all, one) < 0) {
            json_decref(all);
            return NULL;
        }
    }
    return all;
}

static bool is_denied(const struct check_facts *e, enum need need)
{
    return e->probes[need].result == PROBE_DENIED;
}

/* If memory is short, it frees *all and sets it to NULL. */
static void add(json_t **all, const char *kind, const char *name, const char *what, const char *fix)
{
    char where[300];
    (void)snprintf(where, sizeof where, "%s '%.255s'", kind, name);
    json_t *one = json_pack("{s:o, s:s, s:s}", "where", text_json(where), "what", what, "fix", fix);
    if (json_array_append_new(*all, one) < 0) {
        json_decref(*all);
        *all = NULL;
    }
}

json_t *warnings_of_restore(const struct check_facts *e)
{
    json_t *all = json_array();
    if (is_denied(e, NEED_RESTORE_READ))
        add(&all, "queue", e->conf->work.queue,
            "the user has no read permission: harbingerd cannot restore its jobs to the intake "
            "when its workers are gone, as after a rollback",
            "grant it to the user in amqp.uri");
    if (is_denied(e, NEED_RESTORE_CREATE) || is_denied(e, NEED_RESTORE_WRITE) ||
        is_denied(e, NEED_RESTORE_BIND))
        add(&all, "exchange", e->probes[NEED_RESTORE_WRITE].name,
            "the user may not publish through it to the intake: a job that harbingerd restores "
            "cannot keep its routing key",
            "grant the user in amqp.uri configure, write and read on it, and write on the intake");
    return all;
}

/* A limit below LEAST_DELIVERY_LIMIT is a finding. */
json_t *warnings_of_delivery_limit(const struct check_facts *e)
{
    struct queue_facts facts = check_facts_intake_facts(e);
    struct delivery_limit limit = queue_delivery_limit(&facts, e->version);
    json_t *all = json_array();
    char what[300];
    if (limit.returns < LEAST_DELIVERY_LIMIT || limit.returns >= FORWARD_LEAST_DELIVERY_LIMIT)
        return all;
    (void)snprintf(what, sizeof what,
                   "has a delivery limit of %" PRIu64
                   ": each crash or lost connection of harbingerd counts as a delivery, so a few "
                   "of them can make RabbitMQ drop a job that no worker has seen%s",
                   limit.returns,
                   e->conf->backend == CONF_BACKEND_SIDECAR
                       ? ". So the sidecar leaves the jobs in this queue"
                       : "");
    add(&all, "queue", e->conf->intake.queue, what,
        "raise the delivery limit to 10 or more, in the argument and in any policy");
    return all;
}
