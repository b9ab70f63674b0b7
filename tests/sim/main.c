/*
 * hold_sim seeds N [FIRST]       runs N seeds
 * hold_sim only SEED...          runs these seeds
 * hold_sim plants                shows that each planted bug breaks the invariant that it should
 * hold_sim replay SEED [PLANT]   runs one seed, and prints what happens
 *
 * sidecar_sim takes the same arguments. The output is TAP.
 */
#include "sim/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MOST_REPORTS = 50, SEEDS_FOR_A_PLANT = 5000, SEEDS_THAT_REACH_ALL = 1000 };

static struct world world, plain;

static const char *invariant_name(enum invariant i)
{
#define INVARIANT_NAME(name, word) [name] = (word),
    static const char *const names[] = {INVARIANT_MAP(INVARIANT_NAME)};
#undef INVARIANT_NAME
    return names[i];
}

static void report(const struct world *w, const char *program, uint64_t seed)
{
    printf("# seed %" PRIu64 " breaks `%s` at %.3f s: %s\n#   %s replay %" PRIu64 "%s%s\n", seed,
           invariant_name(w->broken), (double)w->now / (double)MONO_S, w->complaint, program, seed,
           w->plant->breaks != INVARIANT_NONE ? " " : "",
           w->plant->breaks != INVARIANT_NONE ? w->plant->name : "");
}

static bool tell(bool ok, const char *what, const char *name)
{
    printf("%s - %s%s\n", ok ? "ok" : "not ok", what, name);
    return ok;
}

static bool run_seeds(struct world *w, const char *program, uint64_t first, uint64_t n)
{
    uint64_t n_failed = 0, n_events = 0, n_deleted = 0;
    uint32_t reached[HOLD_N_STATES] = {0};
    printf("1..%d\n", n >= SEEDS_THAT_REACH_ALL ? 2 : 1);
    for (uint64_t seed = first; seed - first < n; seed++) {
        if (world_run(w, &plain, seed, NULL, false) != INVARIANT_NONE && n_failed++ < MOST_REPORTS)
            report(w, program, seed);
        n_events += w->n_events;
        n_deleted += w->rabbit.is_deleted;
        for (int state = 0; state < HOLD_N_STATES; state++)
            reached[state] |= w->reached[state];
    }
    printf("# %" PRIu64 " seeds, %" PRIu64 " events; %" PRIu64 " failed, and %" PRIu64
           " ended with the queue's deletion\n",
           n, n_events, n_failed, n_deleted);
    bool ok = tell(n_failed == 0, "every invariant holds", "");
    return (n < SEEDS_THAT_REACH_ALL ||
            tell(scenario_reaches_all(reached), "the seeds reach every state and obstacle", "")) &&
           ok;
}

/* The seed must pass without the plant, and fail in the same way when it is run again. */
static bool run_plant(struct world *w, const char *program, const struct plant *p)
{
    static const char claim[] = "the simulation catches ";
    for (uint64_t seed = p->first_seed; seed < p->first_seed + SEEDS_FOR_A_PLANT; seed++) {
        if (world_run(w, &plain, seed, p, false) != p->breaks)
            continue;
        uint32_t n_events = w->n_events;
        mono_t at = w->now;
        if (world_run(w, &plain, seed, NULL, false) != INVARIANT_NONE)
            continue;
        bool repeats = world_run(w, &plain, seed, p, false) == p->breaks &&
                       w->n_events == n_events && w->now == at;
        tell(repeats, claim, p->name);
        report(w, program, seed);
        return repeats;
    }
    tell(false, claim, p->name);
    printf("# none of %d seeds breaks `%s`\n", SEEDS_FOR_A_PLANT, invariant_name(p->breaks));
    return false;
}

static bool run_plants(struct world *w, const char *program)
{
    bool ok = true;
    printf("1..%zu\n", n_plants);
    for (size_t i = 0; i < n_plants; i++)
        ok = run_plant(w, program, &plants[i]) && ok;
    return ok;
}

static bool replay(struct world *w, const char *program, uint64_t seed, const struct plant *p)
{
    printf("1..1\n");
    if (world_run(w, &plain, seed, p, true) != INVARIANT_NONE)
        report(w, program, seed);
    return tell(w->broken == INVARIANT_NONE, "every invariant holds", "");
}

static bool read_number(const char *text, uint64_t *out)
{
    char *end;
    *out = strtoull(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0';
}

static bool run_only(struct world *w, const char *program, char **seeds, int n)
{
    bool ok = true;
    printf("1..%d\n", n);
    for (int i = 0; i < n; i++) {
        uint64_t seed;
        bool is_number = read_number(seeds[i], &seed);
        bool breaks = is_number && world_run(w, &plain, seed, NULL, false) != INVARIANT_NONE;
        if (breaks)
            report(w, program, seed);
        ok = tell(is_number && !breaks, "every invariant holds in seed ", seeds[i]) && ok;
    }
    return ok;
}

static bool find_plant(const char *name, const struct plant **out)
{
    for (*out = plants; *out < plants + n_plants; ++*out)
        if (strcmp((*out)->name, name) == 0)
            return true;
    return false;
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    const struct plant *plant = NULL;
    uint64_t number = 0, first = 1;
    bool has_number = (argc == 3 || argc == 4) && read_number(argv[2], &number);
    if (argc > 2 && strcmp(argv[1], "only") == 0)
        return !run_only(&world, argv[0], argv + 2, argc - 2);
    if (argc == 2 && strcmp(argv[1], "plants") == 0)
        return !run_plants(&world, argv[0]);
    if (has_number && strcmp(argv[1], "seeds") == 0 && (argc == 3 || read_number(argv[3], &first)))
        return !run_seeds(&world, argv[0], first, number);
    if (has_number && strcmp(argv[1], "replay") == 0 && (argc == 3 || find_plant(argv[3], &plant)))
        return !replay(&world, argv[0], number, plant);
    fprintf(stderr, "usage: %s seeds N [FIRST] | only SEED... | plants | replay SEED [PLANT]\n",
            argv[0]);
    return 2;
}
