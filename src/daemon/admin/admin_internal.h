/*
 * What the files of the HTTP face share. face.c has the paths; face_metrics.c, face_status.c and face_keys.c the answers,
 * out of what the others say about their part of the daemon.
 */
#ifndef HARBINGER_DAEMON_ADMIN_ADMIN_INTERNAL_H
#define HARBINGER_DAEMON_ADMIN_ADMIN_INTERNAL_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/text.h"
#include "daemon/daemon_internal.h"
#include "io/http/metrics.h"

#include <jansson.h>

/* ---- answers: each appends to `out`; 0 or ERR_NOMEM ---- */

/* Prometheus text. */
int face_metrics(const struct daemon *d, struct buf *out) MUST_CHECK;

/* One JSON object for people and scripts; members are added, never renamed. */
int face_status(const struct daemon *d, struct buf *out) MUST_CHECK;

/* What is known of the busiest keys, at most `limit` and HB_BUSY_LOOKED, and how many there are. Deliveries wait
 * meanwhile, some 8 us for each key. */
int face_keys(const struct daemon *d, size_t limit, struct buf *out) MUST_CHECK;

/* What would happen to the next message of this key, which is in printed form, and out of what. */
int face_why(const struct daemon *d, struct text printed, struct buf *out) MUST_CHECK;

/* ---- parts, in JSON: NULL when memory is short ---- */

/* The linked broker; null with another backend. */
json_t *face_broker_status(const struct daemon *d);
/* The AMQP workers, a row for each of the first clients; null without a proxy. */
json_t *face_proxy_status(const struct daemon *d);
/* The policy's own numbers. */
json_t *face_policy(const struct daemon *d);

/* ---- parts, as metrics ---- */

/* Only with the harbinger backend. */
void face_broker_metrics(struct metrics *m, const struct daemon *d);
/* Only with a proxy. */
void face_proxy_metrics(struct metrics *m, const struct daemon *d);
/* Nothing under policy paper. */
void face_policy_metrics(struct metrics *m, const struct daemon *d);
/* The daemon as a process: names as every exporter has them. */
void face_process_metrics(struct metrics *m, const struct daemon *d);

/* Families with one sample, or with one label. */
static inline void face_counter(struct metrics *m, const char *name, const char *help,
                                uint64_t value)
{
    metrics_family(m, METRICS_COUNTER, name, help);
    metrics_sample_u64(m, NULL, 0, value);
}

static inline void face_gauge(struct metrics *m, const char *name, const char *help, double value)
{
    metrics_family(m, METRICS_GAUGE, name, help);
    metrics_sample(m, NULL, 0, value);
}

static inline void face_labelled(struct metrics *m, const char *label, const char *value,
                                 uint64_t n)
{
    struct metrics_label l = {label, value};
    metrics_sample_u64(m, &l, 1, n);
}

#endif
