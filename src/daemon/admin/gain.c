#include "daemon/admin/gain.h"

#include "base/num.h"
#include "daemon/admin/json_parts.h"
#include "daemon/admin/stats.h"
#include "io/http/json.h"
#include "io/os/clock.h"

#include <math.h>
#include <stdio.h>

/* ---- /gain ---- */

static json_t *figures_json(const struct gain_figures *f)
{
    return json_pack("{s:o, s:o, s:o, s:o}", "mean_ms", ms_json(f->mean_ms), "median_ms",
                     ms_json(f->median_ms), "p99_ms", ms_json(f->p99_ms), "longest_wait_ms",
                     ms_json(f->longest_wait_ms));
}

static json_t *luck_json(struct gain_luck l)
{
    if (!gain_is_luck(l))
        return json_null();
    return json_pack("{s:f, s:f}", "least", round(l.least * 1000) / 1000, "most",
                     round(l.most * 1000) / 1000);
}

static json_t *slow_part_json(const struct gain_kind *kind)
{
    if (kind->slow.n_jobs == 0)
        return json_null();
    return json_pack("{s:I, s:o, s:o, s:o, s:o}", "jobs", (json_int_t)kind->slow.n_jobs, "above_ms",
                     ms_json(kind->slow.above_ms), "fifo", figures_json(&kind->slow.by[GAIN_FIFO]),
                     "harbinger", figures_json(&kind->slow.by[GAIN_HARBINGER]), "luck",
                     luck_json(kind->slow.luck));
}

/* The kind's queue may have left the configuration since the replay. */
static json_t *split_json(const struct daemon *d, const char *vhost, const struct gain_kind *kind)
{
    struct member *of;
    return roster_find(&d->roster, vhost, kind->queue, &of) > 0
               ? chosen_field_json(of->queue->pipeline, (struct hb_key){kind->key.raw, kind->key.n})
               : json_null();
}

static json_t *kind_json(const struct daemon *d, const char *vhost, const struct gain_kind *kind)
{
    struct hb_key key = {kind->key.raw, kind->key.n};
    return json_pack("{s:o, s:o, s:o, s:I, s:o, s:o, s:o, s:o, s:o}", "key",
                     key_json(key, key_print), "name", key_json(key, key_name_print), "queue",
                     text_json(kind->queue), "jobs", (json_int_t)kind->n_jobs, "fifo",
                     figures_json(&kind->by[GAIN_FIFO]), "harbinger",
                     figures_json(&kind->by[GAIN_HARBINGER]), "field", split_json(d, vhost, kind),
                     "slow", slow_part_json(kind), "luck", luck_json(kind->luck));
}

static json_t *kinds_json(const struct daemon *d, const char *vhost, const struct gain *g)
{
    json_t *kinds = json_array();
    for (size_t i = 0; i < g->n_kinds; i++)
        rows_append(&kinds, kind_json(d, vhost, &g->kinds[i]));
    return kinds;
}

static json_t *side_json(const struct gain_side *s)
{
    return json_pack("{s:I, s:o, s:o}", "jobs", (json_int_t)s->n_jobs, "without",
                     s->n_jobs > 0 ? figures_json(&s->without) : json_null(), "with",
                     s->n_jobs > 0 ? figures_json(&s->with) : json_null());
}

static json_t *reserve_json(const struct gain *g)
{
    const struct gain_reserve *r = &g->reserve;
    char setting[16] = "auto";
    if (!r->is_possible)
        return json_null();
    if (r->setting > 0)
        snprintf(setting, sizeof setting, "%d", r->setting);
    return json_pack("{s:s, s:s, s:o?, s:b, s:b, s:b, s:o, s:o, s:o}", "name",
                     g->is_sidecar ? "HARBINGER_WORKER_ONLY" : "sept.reserve", "setting",
                     g->is_sidecar ? "short" : setting, "slots",
                     r->setting > 0 ? json_integer(r->setting) : NULL, "configured", r->is_on,
                     "helps", gain_reserve_helps(r), "has_effect", r->has_withheld,
                     "short_below_ms", ms_json(r->short_below_ms), "short",
                     side_json(&r->short_jobs), "long", side_json(&r->long_jobs));
}

static json_t *latencies_json(const struct gain_figures *f)
{
    return json_pack("{s:o, s:o, s:o}", "mean_ms", ms_json(f->mean_ms), "median_ms",
                     ms_json(f->median_ms), "p99_ms", ms_json(f->p99_ms));
}

static json_t *workflows_json(const struct gain_workflows *w)
{
    if (w->n == 0)
        return json_null();
    return json_pack("{s:I, s:o, s:o}", "count", (json_int_t)w->n, "fifo",
                     latencies_json(&w->by[GAIN_FIFO]), "harbinger",
                     latencies_json(&w->by[GAIN_HARBINGER]));
}

static json_t *with_obstacle(const char *verdict, const struct work_stats *work)
{
    char text[GAIN_VERDICT_BYTES + 2048];
    snprintf(text, sizeof text, "%s Harbinger is not forwarding jobs now: %s%s%s.", verdict,
             work->why, work->fix[0] != '\0' ? ". Fix: " : "", work->fix);
    return text_json(text);
}

/* Without figures any obstacle is named, because waiting for more jobs would not help. */
static json_t *sentence_json(const struct wait_recorder *wait_recorder,
                             const struct work_stats *work)
{
    const struct replay_order *o = &wait_recorder->order;
    if (forward_is_bypassed(work->obstacle))
        return with_obstacle("There is nothing to compare.", work);
    char text[GAIN_VERDICT_BYTES] = "The first replay is under way, so ask again in a moment.";
    if (o->has_ended && o->result < 0)
        snprintf(text, sizeof text, "The replay has failed: %s.", err_name(o->result));
    else if (o->has_ended)
        gain_verdict(&o->gain, text);
    if (work->is_unordered ||
        (work->obstacle != FORWARD_NO_OBSTACLE && wait_recorder_gain(wait_recorder) == NULL))
        return with_obstacle(text, work);
    return text_json(text);
}

/* `g` is NULL if there is no comparison. */
static json_t *notes_json(const struct gain *g, const struct work_stats *work)
{
    char own[GAIN_VERDICT_BYTES] = "", notes[2 * GAIN_VERDICT_BYTES];
    if (g != NULL)
        gain_notes(g, own);
    if (!work->present || (work->in_order[0] == '\0' && work->unsorted[0] == '\0'))
        return text_json(own);
    bool is_held_back = work->in_order[0] != '\0';
    (void)snprintf(notes, sizeof notes, "%s, because %s.%s%s",
                   is_held_back ? "New jobs keep their order of arrival for now"
                                : "Sorting the backlog again would pay, but it stays as it is",
                   is_held_back ? work->in_order : work->unsorted, own[0] != '\0' ? " " : "", own);
    return text_json(notes);
}

static json_t *queue_json(const struct daemon *d, struct member *m, mono_t max_age)
{
    struct wait_recorder *wait_recorder = &m->queue->wait_recorder;
    bool is_pending = wait_recorder_refresh(wait_recorder, d->replays, max_age, clock_now());
    const struct replay_order *o = &wait_recorder->order;
    const struct gain *g = &o->gain;
    struct work_stats work = stats_work_of(m);
    bool has_compared = o->has_ended && o->result == 0 && !forward_is_bypassed(work.obstacle);
    bool has_figures = has_compared && wait_recorder_gain(wait_recorder) != NULL;
    return json_pack(
        "{s:o, s:o, s:s, s:b, s:o, s:I, s:I, s:o, s:I, s:s, s:o, s:o, s:o, s:o, s:f, "
        "s:o, s:I, s:o, s:o, s:f, s:I, s:I, s:I, s:b, s:b, s:o}",
        "vhost", text_json(m->conf.vhost), "queue", text_json(m->conf.intake.queue), "mode",
        stats_mode_name(m->conf.mode), "pending", is_pending, "age_ms",
        ms_json(o->has_ended ? mono_to_ms(clock_now() - o->taken_at) : -1), "jobs",
        (json_int_t)g->n_jobs, "unfinished", (json_int_t)g->n_open, "span_ms",
        ms_json(mono_to_ms(g->span)), "workers", (json_int_t)g->workers, "measured",
        wait_recorder_measured(wait_recorder) == GAIN_FIFO ? "fifo" : "harbinger", "fifo",
        has_figures ? figures_json(&g->by[GAIN_FIFO]) : json_null(), "harbinger",
        has_figures ? figures_json(&g->by[GAIN_HARBINGER]) : json_null(), "kinds",
        has_figures ? kinds_json(d, m->conf.vhost, g) : json_array(), "verdict",
        sentence_json(wait_recorder, &work), "idle_share", round(g->idle_share * 1000) / 1000,
        "reserve", has_figures ? reserve_json(g) : json_null(), "compared_queues",
        (json_int_t)maximum(g->n_queues, 1), "workflows",
        has_figures ? workflows_json(&g->workflows) : json_null(), "notes",
        notes_json(has_compared ? g : NULL, &work), "held_per_slot",
        round(g->held_per_slot * 100) / 100, "failed", (json_int_t)g->n_failed, "expired",
        (json_int_t)g->n_expired, "unreported", (json_int_t)g->n_lost, "upper_bound",
        has_figures && g->is_upper_bound, "expired_at_least", g->may_have_more_expired, "luck",
        has_figures ? luck_json(g->luck) : json_null());
}

struct replays *gain_replays(struct daemon *d)
{
    if (d->replays == NULL)
        d->replays = replays_new(d->base);
    return d->replays;
}

json_t *gain_page(struct daemon *d, struct member *only, mono_t max_age)
{
    if (gain_replays(d) == NULL)
        return NULL;
    json_t *queues = json_array();
    FOR_EACH_MEMBER (m, &d->roster)
        if (only == NULL || m == only)
            rows_append(&queues, queue_json(d, m, max_age));
    return json_pack("{s:o}", "queues", queues);
}

/* ---- /waits ---- */

static json_t *group_json(const struct series_waits *w)
{
    return json_pack("{s:I, s:o, s:o}", "jobs", (json_int_t)w->jobs, "median_ms",
                     ms_json((double)w->median_ms), "p99_ms", ms_json((double)w->p99_ms));
}

static json_t *points_json(const struct series *s)
{
    json_t *points = json_array();
    mono_t to_unix = clock_read(CLOCK_REALTIME) - clock_now(), at;
    for (size_t i = 0; s != NULL && i < series_length(s); i++) {
        struct series_point p = series_point(s, i, &at);
        json_t *point = json_pack(
            "{s:I, s:I, s:o, s:o}", "at", (json_int_t)((at + to_unix) / MONO_S), "backlog",
            (json_int_t)p.backlog, "short", group_json(&p.groups[SERIES_SHORT]), "long",
            group_json(&p.groups[SERIES_LONG]));
        rows_append(&points, point);
    }
    return points;
}

json_t *waits_page(const struct member *m)
{
    const struct waits *w = m->queue->wait_recorder.waits;
    return json_pack("{s:I, s:o, s:o}", "step_s", (json_int_t)(SERIES_STEP / MONO_S),
                     "short_up_to_ms", ms_json(waits_short_below_ms(w)), "points",
                     points_json(waits_series(w)));
}
