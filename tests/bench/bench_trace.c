/*
 * bench-trace [--json] [--runs N]: how fast traces are read and written, in million jobs per second
 * of CPU time, plain and packed, and how fast CSV and SWF are converted. The trace is the generated serverless one, of 1,980,951 jobs; each
 * number is the median of N runs.
 */
#include "base/num.h"
#include "base/buf.h"
#include "lab/trace/convert.h"
#include "lab/trace/gen_serverless.h"
#include "lab/trace/set.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { RUNS = 9, RUNS_MAX = 1000, LOG_JOBS = 200000 };

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

static void need(bool yes, const struct err *e)
{
    if (yes)
        return;
    fprintf(stderr, "bench-trace: %s\n", e != NULL ? e->msg : "out of memory");
    exit(EXIT_FAILURE);
}

static struct trace_set generate(void)
{
    struct serverless_options o;
    struct trace_set set;
    trace_set_init(&set);
    serverless_options_init(&o, 1);
    set.jobs = calloc(o.jobs, sizeof *set.jobs);
    need(set.jobs != NULL, NULL);
    set.n = set.cap = o.jobs;
    need(serverless_generate(&o, set.jobs) == 0, NULL);
    for (uint32_t k = 0; k < SERVERLESS_KEYS; k++) {
        char name[32];
        uint32_t at;
        serverless_key_name(k, name);
        need(names_add(&set.keys, text_of(name), &at, NULL) == 0, NULL);
    }
    return set;
}

/* One pass; its CPU time. */
static double write_once(const struct trace_set *set, const char *path)
{
    struct trace_writer *w;
    struct err e;
    double start = now_s();
    need(trace_create(&w, path, &e) == 0, &e);
    need(trace_set_write(set, w, &e) == 0, &e);
    need(trace_finish(w, &e) == 0, &e);
    return now_s() - start;
}

static double read_once(const struct trace_set *set, const char *path)
{
    struct trace_reader *r;
    struct trace_job j;
    struct err e;
    size_t n = 0;
    int f;
    double start = now_s();
    need(trace_open(&r, path, &e) == 0, &e);
    while ((f = trace_next(r, &j, &e)) == 1)
        n++;
    need(f == 0, &e);
    double took = now_s() - start;
    trace_close(r);
    if (n != set->n)
        abort();
    return took;
}

/* Million jobs per second. */
static double measure(double (*pass)(const struct trace_set *, const char *),
                      const struct trace_set *set, const char *path, int runs)
{
    double took[RUNS_MAX];
    for (int i = 0; i < runs; i++)
        took[i] = pass(set, path);
    qsort(took, (size_t)runs, sizeof *took, num_compare_doubles);
    return (double)set->n / took[runs / 2] / 1e6;
}

/* The first jobs as a log in this format, "csv" or "swf". */
static struct buf log_of(const struct trace_set *set, const char *format)
{
    struct buf log = {0};
    bool csv = strcmp(format, "csv") == 0;
    int r = csv ? buf_printf(&log, "id,task,received,runtime\n") : 0;
    for (int i = 0; r == 0 && i < LOG_JOBS; i++) {
        const struct trace_job *j = &set->jobs[i];
        double arrival = (double)j->arrival_us / 1e6, duration = (double)j->duration_us / 1e6;
        if (csv)
            r = buf_printf(&log, "%d,task%u,%.3f,%.3f\n", i, j->key, 1.8e9 + arrival, duration);
        else
            r = buf_printf(&log, "%d %.0f 0 %.0f 1 -1 -1 1 -1 -1 1 %u 1 -1 1 -1 -1 -1\n", i,
                           arrival, duration + 1, j->key);
    }
    need(r == 0, NULL);
    return log;
}

static double convert_once(const struct buf *log, const char *format)
{
    struct convert_options o;
    struct trace_set set;
    struct rows rows = {0};
    struct input *in;
    struct err e;
    if (!convert_options_for(format, &o))
        abort();
    trace_set_init(&set);
    double start = now_s();
    need(input_open_bytes(&in, format, log->p, log->n, &e) == 0, &e);
    need(convert_read(&set, in, &o, &rows, &e) == 0, &e);
    double took = now_s() - start;
    if (set.n != LOG_JOBS)
        abort();
    input_close(in);
    trace_set_fini(&set);
    return took;
}

static void report_conversion(const struct trace_set *set, const char *format, int runs,
                              json_t *all)
{
    double took[RUNS_MAX];
    struct buf log = log_of(set, format);
    for (int i = 0; i < runs; i++)
        took[i] = convert_once(&log, format);
    buf_fini(&log);
    qsort(took, (size_t)runs, sizeof *took, num_compare_doubles);
    double rate = LOG_JOBS / took[runs / 2] / 1e6;
    printf("%-10s %12s %12.1f\n", format, "", rate);
    json_object_set_new(all, format, json_pack("{s:f}", "read_million_jobs_per_s", rate));
}

static int usage(void)
{
    fputs("usage: bench-trace [--json] [--runs N]\n", stderr);
    return 2;
}

int main(int argc, char **argv)
{
    static const char *const suffixes[] = {"", ".gz"}, *const names[] = {"plain", "packed"};
    bool json = false;
    int runs = RUNS;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--json") == 0)
            json = true;
        else if (strcmp(argv[i], "--runs") == 0 && i + 1 < argc)
            runs = atoi(argv[++i]);
        else
            return usage();
    }
    if (runs < 1 || runs > RUNS_MAX)
        return usage();
    struct trace_set set = generate();
    json_t *all = json_object();
    printf("%-10s %12s %12s   million jobs/s\n", "", "write", "read");
    for (int k = 0; k < 2; k++) {
        char path[64];
        snprintf(path, sizeof path, "/tmp/bench-trace-%d.hbt%s", (int)getpid(), suffixes[k]);
        fprintf(stderr, "bench-trace: %s, %d runs of %zu jobs\n", names[k], runs, set.n);
        double w = measure(write_once, &set, path, k == 0 ? runs : 1);
        double r = measure(read_once, &set, path, runs);
        unlink(path);
        printf("%-10s %12.1f %12.1f\n", names[k], w, r);
        json_object_set_new(
            all, names[k],
            json_pack("{s:f, s:f}", "write_million_jobs_per_s", w, "read_million_jobs_per_s", r));
    }
    report_conversion(&set, "csv", runs, all);
    report_conversion(&set, "swf", runs, all);
    if (json) {
        json_dumpf(all, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6));
        puts("");
    }
    json_decref(all);
    trace_set_fini(&set);
    return EXIT_SUCCESS;
}
