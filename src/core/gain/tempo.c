#include "core/gain/tempo.h"

static mono_t period_at(const struct tempo *tempo, mono_t at)
{
    return mono_max(at - tempo->begins_at, 0) / tempo->period;
}

static mono_t end_of(const struct tempo *tempo, mono_t period)
{
    return tempo->begins_at + (period + 1) * tempo->period;
}

void tempo_find(struct tempo *out, const struct timeline *t)
{
    double busy[TEMPO_PERIODS] = {};
    *out = (struct tempo){.begins_at = t->jobs->arrived_at,
                          .period = (t->ends_at - t->jobs->arrived_at) / TEMPO_PERIODS + 1};
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++) {
        mono_t at = j->started_at[t->measured], ends_at = timeline_end(j, t->measured);
        for (mono_t i = period_at(out, at); i < TEMPO_PERIODS && at < ends_at; i++) {
            double time = (double)(mono_min(ends_at, end_of(out, i)) - at);
            busy[i] += time;
            out->speeds[i] += time * (double)j->typical / (double)j->duration;
            at = end_of(out, i);
        }
    }
    for (size_t i = 0; i < TEMPO_PERIODS; i++)
        out->speeds[i] = out->speeds[i] > 0 ? out->speeds[i] / busy[i] : 1;
}

mono_t tempo_duration(const struct tempo *tempo, mono_t at, mono_t typical)
{
    double left = (double)typical;
    mono_t now = at;
    for (mono_t i = period_at(tempo, at); i < TEMPO_PERIODS; i++) {
        double done = tempo->speeds[i] * (double)(end_of(tempo, i) - now);
        if (done >= left)
            return now - at + (mono_t)(left / tempo->speeds[i]);
        left -= done;
        now = end_of(tempo, i);
    }
    return now - at + (mono_t)left;
}
