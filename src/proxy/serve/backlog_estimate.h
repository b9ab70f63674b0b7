/* The listeners' part of an inventory (core/inventory/inventory.h). */
#ifndef HARBINGER_PROXY_SERVE_BACKLOG_ESTIMATE_H
#define HARBINGER_PROXY_SERVE_BACKLOG_ESTIMATE_H

#include "core/inventory/inventory.h"
#include "proxy/serve/listeners.h"

/* Adds the jobs that the source's workers have, whether they are held or passed. */
void job_source_estimate_backlog(const struct job_source *source, struct inventory *inv);

#endif
