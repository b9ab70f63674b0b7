#include "lab/loadgen/run.h"

#include "base/num.h"
#include "io/os/clock.h"
#include "lab/loadgen/worker.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

enum { POLL_MS = 50, READY_S = 30, SETTLE_MS = 300 };

const struct face *face_of(const char *uri)
{
    static const struct face *const all[] = {&face_amqp, &face_grpc, &face_redis};
    for (size_t i = 0; uri != NULL && i < ARRAY_SIZE(all); i++)
        if (strncmp(uri, all[i]->scheme, strlen(all[i]->scheme)) == 0)
            return all[i];
    return NULL;
}

/* ---- processes ---- */

struct process {
    pid_t pid;           /* 0: it has ended */
    const char *service; /* a producer's; NULL: a worker */
};

struct live_registry {
    struct live *live;
    struct process all[LIVE_SERVICES_MAX + LIVE_WORKERS_MAX];
    size_t n, n_producers; /* producers first */
};

/* In the child: producers end when all is sent, workers when they are told to. */
static void be(struct live *l, const char *service)
{
    struct worker w = {l->ledger, l->jobs.v};
    struct err e = {0};
    signal(SIGINT, SIG_IGN); /* a terminal's Ctrl-C is for who started us, who ends us */
    if (service != NULL)
        prctl(PR_SET_TIMERSLACK, 1UL); /* the usual 50 us would pass for a broker's latency */
    int code = service != NULL ? live_produce(l, service, &e)
                               : face_of(l->o.from.uri)->serve(&l->o.from, &w, &e);
    if (code < 0)
        fprintf(stderr, "prodflow: %s: %s\n", service != NULL ? service : "a worker", e.msg);
    _exit(code < 0 ? 1 : 0);
}

static int start(struct live_registry *c, const char *service, struct err *e)
{
    pid_t parent = getpid(), pid = fork();
    if (pid < 0)
        return err_set(e, ERR_SYSTEM, "fork: %s", strerror(errno));
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() == parent)
            be(c->live, service);
        _exit(1);
    }
    c->all[c->n++] = (struct process){pid, service};
    return 0;
}

static int start_all(struct live_registry *c, struct err *e)
{
    int code = 0;
    for (unsigned i = 0; code == 0 && i < c->live->jobs.n_services; i++)
        code = start(c, c->live->jobs.services[i], e);
    c->n_producers = c->n;
    struct live_options *o = &c->live->o;
    bool can_share = o->only_sleep && face_of(o->from.uri) == &face_amqp && o->from.prefetch == 1;
    unsigned most = can_share ? FACE_CHANNELS_MAX : 1;
    for (unsigned left = o->workers; code == 0 && left > 0; left -= o->from.channels) {
        o->from.channels = minimum(left, most);
        code = start(c, NULL, e);
    }
    return code;
}

/* Takes note of its end. False when that was no good one: a worker's own, or a failure. */
static bool reap(struct live_registry *c, struct process *p, int options)
{
    int status;
    struct rusage used;
    if (p->pid == 0 || wait4(p->pid, &status, options, &used) != p->pid)
        return true;
    double cpu_s = (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
                   (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
    *(p->service != NULL ? &c->live->producers_cpu_s : &c->live->workers_cpu_s) += cpu_s;
    p->pid = 0;
    return p->service != NULL && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static bool all_well(struct live_registry *c)
{
    bool well = true;
    for (size_t i = 0; i < c->n; i++)
        well &= reap(c, &c->all[i], WNOHANG);
    return well;
}

static void end_all(struct live_registry *c)
{
    for (size_t i = 0; i < c->n; i++)
        if (c->all[i].pid != 0)
            kill(c->all[i].pid, SIGTERM);
    for (size_t i = 0; i < c->n; i++)
        (void)reap(c, &c->all[i], 0);
}

/* ---- the run ---- */

static int wait_ready(struct live_registry *c, struct err *e)
{
    struct ledger *l = c->live->ledger;
    mono_t end = clock_now() + READY_S * MONO_S;
    while (atomic_load(&l->n_ready) < c->n) {
        if (!all_well(c))
            return err_set(e, ERR_SYSTEM, "a process ended at its start");
        if (clock_now() > end)
            return err_set(e, ERR_TIMEOUT, "%u of %zu processes are ready after %d s",
                           atomic_load(&l->n_ready), c->n, READY_S);
        clock_sleep_until(clock_now() + 5 * MONO_MS);
    }
    atomic_store(&l->starts_at, clock_now() + 500 * MONO_MS);
    return 0;
}

static void tell(const struct ledger *l, FILE *out)
{
    double at_s = mono_to_ms(clock_now() - atomic_load(&l->starts_at)) / 1000;
    fprintf(out, "{\"at_s\": %.1f, \"messages\": %zu, \"submitted\": %llu, \"done\": %llu}\n", at_s,
            l->n, atomic_load(&l->n_submitted), atomic_load(&l->n_done));
    fflush(out);
}

static bool producing(const struct live_registry *c)
{
    bool some = false;
    for (size_t i = 0; i < c->n_producers; i++)
        some |= c->all[i].pid != 0;
    return some;
}

static int wait_done(struct live_registry *c, FILE *out, struct err *e)
{
    const struct live *live = c->live;
    struct ledger *l = live->ledger;
    mono_t told = atomic_load(&l->starts_at);
    mono_t end = told + (mono_t)((live->jobs.seconds + live->o.drain_s) * (double)MONO_S);
    while (atomic_load(&l->n_done) < l->n || producing(c)) {
        if (!all_well(c))
            return err_set(e, ERR_SYSTEM, "a process ended before the run did");
        if (clock_now() > end)
            return err_set(e, ERR_TIMEOUT,
                           "%llu of %zu messages were done %g s after the last arrival",
                           atomic_load(&l->n_done), l->n, live->o.drain_s);
        if (clock_now() >= told) {
            tell(l, out);
            told += MONO_S;
        }
        clock_sleep_until(clock_now() + POLL_MS * MONO_MS);
    }
    clock_sleep_until(clock_now() + SETTLE_MS * MONO_MS); /* the last acks leave */
    return 0;
}

int live_run(struct live *l, FILE *out, struct err *e)
{
    struct live_registry *c = calloc(1, sizeof *c);
    if (c == NULL)
        return err_set(e, ERR_NOMEM, "no memory for the processes");
    c->live = l;
    int code = start_all(c, e);
    if (code == 0)
        code = wait_ready(c, e);
    if (code == 0)
        code = wait_done(c, out, e);
    end_all(c);
    free(c);
    return code;
}
