#include "io/os/clock.h"
#include "lab/loadgen/run.h"
#include "lab/loadgen/worker.h"

#include <inttypes.h>
#include <string.h>

/* The same messages in all runs but for what the producer says of their level. It says so twice: as the
 * priority, and as a header, for brokers that know no priorities. */
static int send_job(const struct live *l, const struct face *face, void *link, uint32_t seq,
                    struct err *e)
{
    const struct live_job *job = &l->jobs.v[seq];
    char body[64], hint[24], tier[24];
    struct face_header headers[3] = {{"job_type", job->type}};
    struct face_message m = {body, job->service, headers, 1,
                             job->level < 0 ? -1 : LIVE_LEVELS - 1 - job->level};
    worker_body(seq, body);
    if (job->size != LIVE_NO_SIZE) {
        snprintf(hint, sizeof hint, "%" PRIu64, job->size);
        headers[m.n_headers++] = (struct face_header){"size_hint", hint};
    }
    if (job->level >= 0) {
        snprintf(tier, sizeof tier, "level%d", job->level);
        headers[m.n_headers++] = (struct face_header){"tier", tier};
    }
    l->ledger->entries[seq].submitted_at = clock_now();
    return face->send(link, &m, e);
}

int live_produce(const struct live *l, const char *service, struct err *e)
{
    const struct face *face = face_of(l->o.to.uri);
    void *link = face->open(&l->o.to, service, e);
    if (link == NULL)
        return e->code;
    mono_t start = ledger_ready(l->ledger);
    int code = 0;
    for (uint32_t seq = 0; code == 0 && seq < l->jobs.n; seq++) {
        if (strcmp(l->jobs.v[seq].service, service) != 0)
            continue;
        clock_sleep_until(start + l->jobs.v[seq].arrival_us * MONO_US);
        code = send_job(l, face, link, seq, e);
        atomic_fetch_add(&l->ledger->n_submitted, 1);
    }
    struct err closing;
    int closed = face->close(link, &closing);
    if (code == 0 && closed < 0)
        *e = closing;
    return code < 0 ? code : closed;
}
