/*
 * What the predictor learned, kept over restarts (paper 3.9): loaded once at the start, saved every
 * snapshot.interval and once at the end, beside the loop, which no slow disk may stop. A failure is
 * logged and counted, and is a problem until a save succeeds.
 * Off, with a log line, where the path is `auto` and systemd gave no state directory.
 */
#ifndef HARBINGER_QUEUE_LEARN_SNAPSHOTS_H
#define HARBINGER_QUEUE_LEARN_SNAPSHOTS_H

#include "base/compiler.h"
#include "base/log.h"
#include "config/conf.h"
#include "core/pipeline/pipeline.h"

#include <stdint.h>

struct event_base;
struct snapshots;

struct snapshots_stats {
    uint64_t saves, failures;
};

/* Loads. 0 or ERR_NOMEM; a snapshot that cannot be used is no error. `conf` and `pipeline` are
 * borrowed. */
int snapshots_new(struct event_base *base, const struct log_sink *log, const struct conf *conf,
                  struct pipeline *pipeline, struct snapshots **out) MUST_CHECK;
/* Waits for what is being saved, but not for ever: a disk may not answer at all. */
void snapshots_free(struct snapshots *s);

/* Saves what is known now, or, while an earlier save runs, what is known when that ends. */
void snapshots_save(struct snapshots *s);
bool snapshots_is_saving(const struct snapshots *s);
/* Whether the latest save has failed. */
bool snapshots_are_failing(const struct snapshots *s);
/* Begins no more saves, because another process has taken over the file. */
void snapshots_stop(struct snapshots *s);

void snapshots_stats(const struct snapshots *s, struct snapshots_stats *out);
/* Where, "" when off. */
const char *snapshots_path(const struct snapshots *s);

#endif
