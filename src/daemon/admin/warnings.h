/* The warnings of the web page. Each says what is wrong, how to fix it, and which command to run. The page runs none itself. */
#ifndef HARBINGER_DAEMON_ADMIN_WARNINGS_H
#define HARBINGER_DAEMON_ADMIN_WARNINGS_H

#include "daemon/admin/stats.h"

/* Set the first two fields. */
struct page_warnings {
    json_t *list;
    const char *conf_name; /* the daemon's configuration file, or "" */
    size_t n_omitted;
};

void warn_of_daemon(struct page_warnings *w, const struct stats *s);
void warn_of_queue(struct page_warnings *w, const struct member *m, const struct stats *s);

/* The number of a queue's warnings. */
size_t warnings_count(const struct stats *s);

#endif
