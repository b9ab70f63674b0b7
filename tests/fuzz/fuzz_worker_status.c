/* Exercises src/core/inventory/worker_status.c and crew.c. Each line is a status, and a second passes between two. */
#include "base/utf8.h"
#include "core/inventory/crew.h"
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

static void check_worker(const struct crew_worker *w)
{
    check_name(w->name);
    must(w->n_jobs <= WORKER_STATUS_JOBS && w->counts.slots <= WORKER_MOST_SLOTS);
    for (size_t i = 0; i < w->n_jobs; i++) {
        check_name(w->jobs[i].name);
        must(w->jobs[i].running_for >= 0 && w->jobs[i].key.n > 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct crew *c = crew_new((struct worker_queue){"jobs", "work"});
    struct text rest = {(const char *)data, size};
    must(c != NULL);
    for (mono_t now = 0; rest.n > 0; now += MONO_S) {
        (void)crew_hear(c, text_cut(&rest, '\n'), CREW_FROM_WORKER, now);
        crew_tick(c, now);
        for (size_t i = 0; i < c->n; i++) {
            check_worker(c->v[i]);
            must(i == 0 || strcmp(c->v[i - 1]->name, c->v[i]->name) < 0);
        }
    }
    crew_free(c);
    return 0;
}
