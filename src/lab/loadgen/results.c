/*
 * Writes a run's results. The folders of results have no version number, so they may change only by additions.
 *
 * In messages.tsv, the columns that end in _ns are on the monotonic clock. A job's latency is end_ns - submit_ns, and
 * its wait is first_start_ns - submit_ns. In `lab replay` and `lab cost`, submit_ns is the time at which the job was
 * due. planned_ms is the calibrated CPU work plus the sleep. busy_ms covers all attempts, and start_ns, handler_ms and
 * sleep_ms cover the last one.
 *
 * In run.json, `utilisation` is each phase's work divided by the workers' time, and `repeated` counts the jobs that ran
 * more than once. late_by_ms and latest_by_ms are the p99 and the maximum of how late the jobs were sent.
 */
#include "lab/loadgen/run.h"
#include "lab/stats/quantile.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

double live_utilisation(const struct live *l, unsigned part)
{
    double busy_s = 0;
    for (size_t i = 0; i < l->jobs.n; i++)
        if (l->jobs.v[i].part == part)
            busy_s += mono_to_ms(l->ledger->entries[i].busy_for) / 1000;
    return busy_s / (l->jobs.parts[part].share * l->jobs.seconds * l->o.workers);
}

static mono_t due_at(const struct live *l, size_t i)
{
    return atomic_load(&l->ledger->starts_at) + l->jobs.v[i].arrival_us * MONO_US;
}

static void write_row(const struct live *l, size_t i, FILE *f)
{
    const struct live_job *job = &l->jobs.v[i];
    const struct ledger_entry *x = &l->ledger->entries[i];
    fprintf(f, "%zu\t%s\t%s\t%u\t%.4f\t%lld\t%lld\t%lld\t%lld\t%u\t%.4f\t%d\t%.4f\t%.4f\n", i,
            job->service, job->type, job->part, job->planned_ms,
            (long long)(l->o.when_due ? due_at(l, i) : x->submitted_at),
            (long long)x->first_start_at, (long long)x->start_at, (long long)x->ended_at,
            atomic_load(&x->attempts), mono_to_ms(x->ended_at - x->start_at), x->ended_at != 0,
            job->sleep_ms, mono_to_ms(x->busy_for));
}

int live_write_table(const struct live *l, const char *path, struct err *e)
{
    FILE *f = fopen(path, "we");
    if (f == NULL)
        return err_set(e, ERR_SYSTEM, "%s: %s", path, strerror(errno));
    fputs("seq\tservice\tjob_type\tphase\tplanned_ms\tsubmit_ns\tfirst_start_ns\tstart_ns\t"
          "end_ns\tattempts\thandler_ms\tdone\tsleep_ms\tbusy_ms\n",
          f);
    size_t step = l->o.every > 0 ? l->o.every : 1;
    for (size_t i = 0; i < l->jobs.n; i += step)
        write_row(l, i, f);
    bool failed = ferror(f) != 0;
    if (fclose(f) != 0 || failed)
        return err_set(e, ERR_SYSTEM, "%s: %s", path, strerror(errno));
    return 0;
}

/* How far a message was sent behind its plan. */
static mono_t lateness_of(const struct live *l, size_t i)
{
    return l->ledger->entries[i].submitted_at - due_at(l, i);
}

static mono_t latency_of(const struct live *l, size_t i)
{
    const struct ledger_entry *x = &l->ledger->entries[i];
    return x->ended_at - (l->o.when_due ? due_at(l, i) : x->submitted_at);
}

enum { MEDIAN, P99, MOST, N_QUANTILES };

/* Of all messages, in ms. */
static int find_quantiles(const struct live *l, mono_t (*of)(const struct live *l, size_t i),
                          double out[N_QUANTILES])
{
    static const double shares[N_QUANTILES] = {0.5, 0.99, 1};
    uint64_t found[N_QUANTILES], *all = calloc(l->jobs.n, sizeof *all);
    if (all == NULL)
        return ERR_NOMEM;
    for (size_t i = 0; i < l->jobs.n; i++) {
        mono_t value = of(l, i);
        all[i] = value > 0 ? (uint64_t)value : 0;
    }
    quantiles(all, l->jobs.n, shares, N_QUANTILES, found);
    free(all);
    for (int q = 0; q < N_QUANTILES; q++)
        out[q] = mono_to_ms((mono_t)found[q]);
    return 0;
}

/* Messages done a second, between the first one's submission and the last one's end. */
static double throughput(const struct live *l)
{
    mono_t from = MONO_NEVER, to = 0;
    for (size_t i = 0; i < l->jobs.n; i++) {
        const struct ledger_entry *x = &l->ledger->entries[i];
        from = mono_min(from, x->submitted_at);
        to = mono_max(x->ended_at, to);
    }
    return (double)l->jobs.n / (mono_to_ms(to - from) / 1000);
}

static void print_costs(const struct live_jobs *j, FILE *out)
{
    const struct prodflow_calibration *c = &j->calibration;
    fprintf(out,
            ", \"calibration_ms_per_unit\": {\"render_kib\": %.6g, \"invoice_item\": %.6g, "
            "\"resize_megapixel\": %.6g, \"reindex_word\": %.6g, \"export_chunk\": %.6g}, "
            "\"oracle_boundaries_ms\": [%.4f, %.4f]",
            c->render_kib, c->invoice_item, c->resize_megapixel, c->reindex_word, c->export_chunk,
            j->boundaries[0], j->boundaries[1]);
}

int live_print(const struct live *l, FILE *out)
{
    double kernels_s = 0;
    double late[N_QUANTILES], latency[N_QUANTILES];
    if (find_quantiles(l, lateness_of, late) < 0 || find_quantiles(l, latency_of, latency) < 0)
        return ERR_NOMEM;
    for (size_t i = 0; i < l->jobs.n; i++)
        kernels_s += mono_to_ms(l->ledger->entries[i].cpu_for) / 1000;
    fprintf(
        out,
        "{\"messages\": %zu, \"completed\": %llu, \"repeated\": %llu, \"late_by_ms\": %.3f, "
        "\"latest_by_ms\": %.3f, \"per_s\": %.1f, \"latency_ms\": {\"p50\": %.4f, \"p99\": %.4f}, "
        "\"utilisation\": {",
        l->jobs.n, atomic_load(&l->ledger->n_done), atomic_load(&l->ledger->n_repeated), late[P99],
        late[MOST], throughput(l), latency[MEDIAN], latency[P99]);
    for (unsigned p = 0; p < l->jobs.n_parts; p++)
        fprintf(out, "%s\"%s\": %.4f", p > 0 ? ", " : "", l->jobs.parts[p].name,
                live_utilisation(l, p));
    fprintf(out, "}, \"cpu_s\": {\"kernels\": %.3f, \"workers_beside\": %.3f, \"producers\": %.3f}",
            kernels_s, l->workers_cpu_s - kernels_s, l->producers_cpu_s);
    if (l->jobs.calibration.render_kib > 0)
        print_costs(&l->jobs, out);
    fputs("}\n", out);
    fflush(out);
    return 0;
}
