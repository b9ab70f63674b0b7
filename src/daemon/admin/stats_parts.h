/* The axes of the table of statistics, and its values that are not a single field. */
#ifndef HARBINGER_DAEMON_ADMIN_STATS_PARTS_H
#define HARBINGER_DAEMON_ADMIN_STATS_PARTS_H

#include "daemon/admin/stats_table.h"

extern const struct stat_axis stats_levels, stats_boundaries, stats_links, stats_modes,
    stats_hold_states, stats_hold_obstacles, stats_work_obstacles, stats_dead_reasons,
    stats_grpc_statuses, stats_report_results, stats_prediction_reasons, stats_health_problems;

void stats_build_info(const struct stats *s, struct metrics *m);
void stats_job_durations(const struct stats *s, struct metrics *m);
void stats_job_waits(const struct stats *s, struct metrics *m);
void stats_job_latencies(const struct stats *s, struct metrics *m);

/* These return NULL if memory is short. */
json_t *stats_proxy_clients(const struct stats *s);
json_t *stats_verdict(const struct stats *s);
json_t *stats_warnings(const struct stats *s);
json_t *stats_queues(const struct stats *s);
json_t *stats_tenants(const struct stats *s);
json_t *stats_limits(const struct stats *s);
json_t *stats_budget(const struct stats *s);

/* The queue's state. */
json_t *stats_summary(const struct stats *s);
/* A count that only RabbitMQ can give, or null while it does not answer. */
json_t *stats_counted(const struct stats *s, uint64_t n);
/* The sidecar's decision, or null with the proxy. */
json_t *stats_work(const struct work_stats *work);

/* stats_jobs.c */

extern const struct stat_axis stats_orders;
void stats_inexact_metrics(const struct stats *s, struct metrics *m);
/* The member `inexact` of an object that has the backlog. */
json_t *stats_inexact(const struct stats *s);
void stats_kind_waiting(const struct stats *s, struct metrics *m);
void stats_kind_oldest(const struct stats *s, struct metrics *m);
void stats_kind_wait_median(const struct stats *s, struct metrics *m);
void stats_kind_wait_p99(const struct stats *s, struct metrics *m);

#endif
