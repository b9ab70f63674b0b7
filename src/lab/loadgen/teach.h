/* What harbingerd would know by now if it had served the history of a run: the snapshot that it begins with. */
#ifndef HARBINGER_LAB_LOADGEN_TEACH_H
#define HARBINGER_LAB_LOADGEN_TEACH_H

#include "lab/loadgen/jobs.h"

#include <stddef.h>

/* `settings` are KEY=VALUE of that harbingerd, `path` is its snapshot.path. 0, or negative with *e. */
int live_teach(const struct live_stretch *s, const char *const *settings, size_t n_settings,
               const char *path, struct err *e) MUST_CHECK;

#endif
