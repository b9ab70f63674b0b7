/* The daemon as a process, in /metrics. */
#include "daemon/admin/admin_internal.h"
#include "io/os/clock.h"

#include <harbinger/version.h>

#include <dirent.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

static void write_memory(struct metrics *m)
{
    unsigned long total = 0, resident = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    bool known = f != NULL && fscanf(f, "%lu %lu", &total, &resident) == 2; // NOLINT(cert-err34-c)
    if (f != NULL)
        (void)fclose(f);
    if (!known)
        return;
    double page = (double)sysconf(_SC_PAGESIZE);
    face_gauge(m, "process_resident_memory_bytes", "Resident memory size in bytes.",
               (double)resident * page);
    face_gauge(m, "process_virtual_memory_bytes", "Virtual memory size in bytes.",
               (double)total * page);
}

static void write_descriptors(struct metrics *m)
{
    struct rlimit limit;
    DIR *open_now = opendir("/proc/self/fd");
    if (open_now != NULL) {
        int n = -3; /* ".", ".." and the folder itself */
        while (readdir(open_now) != NULL)
            n++;
        (void)closedir(open_now);
        face_gauge(m, "process_open_fds", "Number of open file descriptors.", n);
    }
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        face_gauge(m, "process_max_fds", "Maximum number of open file descriptors.",
                   (double)limit.rlim_cur);
}

static void write_cpu(struct metrics *m)
{
    struct rusage u;
    getrusage(RUSAGE_SELF, &u);
    metrics_family(m, METRICS_COUNTER, "process_cpu_seconds_total",
                   "Total user and system CPU time spent in seconds.");
    metrics_sample(m, NULL, 0,
                   (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
                       (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6);
}

static void write_files(struct metrics *m, const struct daemon *d)
{
    struct snapshots_stats snapshots;
    snapshots_stats(d->snapshots, &snapshots);
    face_counter(m, "harbinger_snapshot_saves_total", "Snapshots written.", snapshots.saves);
    face_counter(m, "harbinger_snapshot_failures_total", "Snapshots that could not be written.",
                 snapshots.failures);
    face_counter(m, "harbinger_journal_lost_total",
                 "Lines of the journal that could not be written.", journal_lost(d->journal));
    face_counter(m, "harbinger_reloads_total", "Configurations taken over by SIGHUP.", d->reloads);
    face_counter(m, "harbinger_failed_reloads_total", "Configurations refused.", d->failed_reloads);
    face_counter(m, "harbinger_log_dropped_total", "Log lines dropped: too many, or nobody read.",
                 d->log.n_dropped);
}

/* One of the words is 1. */
static void write_mode(struct metrics *m, const struct daemon *d)
{
    metrics_family(m, METRICS_GAUGE, "harbinger_mode", "1 for the mode that it is in.");
    face_labelled(m, "mode", "static", d->conf.mode == CONF_MODE_STATIC);
    face_labelled(m, "mode", "shadow", d->conf.mode == CONF_MODE_SHADOW);
    face_labelled(m, "mode", "predictive", d->conf.mode == CONF_MODE_PREDICTIVE);
}

void face_process_metrics(struct metrics *m, const struct daemon *d)
{
    const struct metrics_label labels[] = {
        {"version", HARBINGER_VERSION},
        {"backend", d->harbinger != NULL ? "harbinger" : "rabbitmq"},
    };
    metrics_family(m, METRICS_GAUGE, "harbinger_build_info", "1; its labels say what runs.");
    metrics_sample_u64(m, labels, ARRAY_SIZE(labels), 1);
    write_mode(m, d);
    face_gauge(m, "harbinger_ready", "1 while messages can be forwarded, as /readyz says.",
               daemon_obstacle(d)[0] == '\0');
    write_files(m, d);
    face_gauge(m, "harbinger_uptime_seconds", "Since the start.",
               (double)(clock_now() - d->started_at) / (double)MONO_S);
    face_gauge(m, "process_start_time_seconds", "Start time since the Unix epoch in seconds.",
               (double)d->started_on);
    write_cpu(m);
    write_memory(m);
    write_descriptors(m);
}
