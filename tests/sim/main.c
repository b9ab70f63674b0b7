/*
 * hold_sim seeds N [FIRST]       runs N seeds, of which a few may exceed a tolerance
 * hold_sim only SEED...          runs these seeds, of which none may
 * hold_sim plants                shows that each planted bug breaks the invariant that it should
 * hold_sim replay SEED [PLANT]   runs one seed, and prints what happens
 *
 * sidecar_sim takes the same arguments. The output is TAP.
 *
 * A broken strict invariant fails every command. `seeds` prints the seeds that exceed a tolerance even when it passes, and its budget
 * is 1 of 100 seeds, or 6 of 3,000. `plants` and mutants.py have no budget. Each plant names the seed at which the search for it
 * begins, so if a change to the scenarios makes `plants` slow, copy the new seeds from its output.
 */
#include "sim/world.h"

#include "base/num.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MOST_REPORTS = 50, SEEDS_FOR_A_PLANT = 5000, SEEDS_THAT_REACH_ALL = 1000 };

/* These seeds have a few stories of their own (sidecar/scenario.c), which are not meant to reach every state. */
#define SPECIAL_FROM  UINT64_C(2000000000)
#define SPECIAL_UNTIL UINT64_C(2120000000)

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
    for (enum invariant i = 0; i < N_INVARIANTS; i++)
        if (w->breaches[i].at != 0)
            printf("# seed %" PRIu64 " %s `%s` at %.3f s: %s\n", seed,
                   is_tolerance(i) ? "exceeds" : "breaks", invariant_name(i),
                   (double)w->breaches[i].at / (double)MONO_S, w->breaches[i].complaint);
    printf("#   %s replay %" PRIu64 "%s%s\n", program, seed,
           w->plant->breaks != INVARIANT_NONE ? " " : "",
           w->plant->breaks != INVARIANT_NONE ? w->plant->name : "");
}

static bool tell(bool ok, const char *what, const char *name)
{
    printf("%s - %s%s\n", ok ? "ok" : "not ok", what, name);
    return ok;
}

/* How many of `n` seeds may exceed a tolerance: 1 in 1,000. In a range of fewer than 10,000, chance alone would often exceed that
 * share. Chance grows with the square root of the length, so such a range gets a tenth of that root, rounded up. */
static uint64_t budget_of(uint64_t n)
{
    uint64_t for_chance = 0;
    while (100 * for_chance * for_chance < n)
        for_chance++;
    return maximum(n / 1000, for_chance);
}

static bool run_seeds(struct world *w, const char *program, uint64_t first, uint64_t n)
{
    uint64_t n_broken = 0, n_exceeding = 0, n_events = 0, n_deleted = 0;
    uint32_t reached[HOLD_N_STATES] = {0};
    bool must_reach_all =
        n >= SEEDS_THAT_REACH_ALL && (first < SPECIAL_FROM || first >= SPECIAL_UNTIL);
    printf("1..%d\n", must_reach_all ? 3 : 2);
    for (uint64_t seed = first; seed - first < n; seed++) {
        if (!world_run(w, &plain, seed, NULL, false) &&
            (w->broken != INVARIANT_NONE ? n_broken++ : n_exceeding++) < MOST_REPORTS)
            report(w, program, seed);
        n_events += w->n_events;
        n_deleted += w->rabbit.is_deleted;
        for (int state = 0; state < HOLD_N_STATES; state++)
            reached[state] |= w->reached[state];
    }
    printf("# %" PRIu64 " seeds, %" PRIu64 " events; %" PRIu64 " ended with the queue's deletion\n",
           n, n_events, n_deleted);
    printf("# %" PRIu64 " break a strict invariant; %" PRIu64 " exceed a tolerance, and %" PRIu64
           " may\n",
           n_broken, n_exceeding, budget_of(n));
    check_print_totals();
    bool ok = tell(n_broken == 0, "every strict invariant holds", "");
    ok = tell(n_exceeding <= budget_of(n), "few seeds exceed a tolerance", "") && ok;
    return (!must_reach_all ||
            tell(scenario_reaches_all(reached), "the seeds reach every state and obstacle", "")) &&
           ok;
}

/* Returns when the plant breaks the invariant that it should, or 0. */
static mono_t breach_by(struct world *w, const struct plant *p, uint64_t seed)
{
    world_run(w, &plain, seed, p, false);
    return w->breaches[p->breaks].at;
}

/* The seed must pass without the plant, and fail in the same way when it is run again. */
static bool run_plant(struct world *w, const char *program, const struct plant *p)
{
    static const char claim[] = "the simulation catches ";
    for (uint64_t seed = p->first_seed; seed < p->first_seed + SEEDS_FOR_A_PLANT; seed++) {
        mono_t at = breach_by(w, p, seed);
        uint32_t n_events = w->n_events;
        if (at == 0 || !world_run(w, &plain, seed, NULL, false))
            continue;
        bool repeats = breach_by(w, p, seed) == at && w->n_events == n_events;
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
    bool holds = world_run(w, &plain, seed, p, true);
    if (!holds)
        report(w, program, seed);
    return tell(holds, "every invariant holds", "");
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
        bool breaks = is_number && !world_run(w, &plain, seed, NULL, false);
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
