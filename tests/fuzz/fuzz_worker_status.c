/* Exercises src/core/inventory/worker_status.c, audience.c and worker_registry.c. Each line is a status, and a second passes between two. */
#include "base/utf8.h"
#include "core/inventory/audience.h"
#include "core/inventory/worker_registry.h"
#include "fuzz/target.h"

#include <stdlib.h>

static void must(int yes)
{
    if (!yes)
        abort();
}

static void check_name(const char *name)
{
    must(utf8_is_valid(text_of(name)));
    for (; *name != '\0'; name++)
        must((unsigned char)*name >= ' ');
}

static void check_worker(const struct registered_worker *w)
{
    check_name(w->name);
    must(w->n_jobs <= WORKER_STATUS_JOBS && w->counts.slots <= WORKER_MOST_SLOTS);
    must(w->counts.prefetch <= WORKER_MOST_SLOTS);
    for (size_t i = 0; i < w->n_jobs; i++) {
        check_name(w->jobs[i].name);
        must(w->jobs[i].running_for >= 0 && w->jobs[i].key.n > 0);
    }
}

static void note_call(void *ctx, struct listener *l)
{
    ++*(unsigned *)ctx;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct worker_registry *c = worker_registry_new((struct worker_queue){"jobs", "work"});
    struct text rest = {(const char *)data, size};
    struct audience audience;
    struct listener listener;
    audience_init(&audience);
    must(c != NULL && audience_add(&audience, &listener, c->queue) == 0);
    for (mono_t now = 0; rest.n > 0; now += MONO_S) {
        struct text line = text_cut(&rest, '\n');
        struct worker_status status;
        unsigned n_calls = 0;
        audience_begin(&audience);
        audience_of_status(&audience, line, note_call, &n_calls);
        must(n_calls == 1 ||
             (n_calls == 0 && !(worker_status_read(line, c->queue, &status) && status.serves)));
        (void)worker_registry_hear(c, line, WORKER_REGISTRY_FROM_WORKER, now);
        worker_registry_take_count(c, 2, now);
        worker_registry_tick(c, now);
        must(worker_registry_held_per_slot(c, 0) < WORKER_MOST_SLOTS);
        for (size_t i = 0; i < c->n; i++) {
            check_worker(c->v[i]);
            must(i == 0 || strcmp(c->v[i - 1]->name, c->v[i]->name) < 0);
        }
    }
    audience_fini(&audience);
    worker_registry_free(c);
    return 0;
}
