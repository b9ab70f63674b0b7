#include "lab/sim/replay.h"

#include "base/num.h"
#include "core/pipeline/journal.h"
#include "core/pipeline/pipeline.h"
#include "core/predict/value_key.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

struct sim_replay {
    struct pipeline *pipeline;
    bool families; /* of keys, as the rule wants them */
    bool chain;
    enum pipeline_mode mode;
    bool mode_is_set; /* else it follows the journal */
    int (*static_level)(const void *ctx, struct text label);
    const void *static_ctx;
    struct sim_replay_counts counts;
    mono_t last; /* time of the line before */

    /* During a line. */
    struct buf *out;
};

/* ---- a job that has the recorded key ---- */

static struct pipeline_rules rules_for(const struct sim_replay *r, bool has_bin)
{
    return (struct pipeline_rules){
        .mode = r->mode,
        .static_level = r->static_level,
        .static_ctx = r->static_ctx,
        .key = {.producer = {{KEY_APP_ID, NULL}},
                .n_producer = 1,
                .label = {{KEY_TYPE, NULL}},
                .n_label = 1,
                .size = {has_bin ? KEY_BODY : KEY_NONE, NULL},
                .families = r->families,
                .chain = r->chain},
        .max_duration_ms = (double)INFINITY,
    };
}

/* The third part is "s" and the logarithm of the size. */
static bool size_of(struct text bin, uint64_t *out)
{
    uint64_t log2;
    if (bin.n < 2 || num_parse_u64(bin.p + 1, bin.n - 1, &log2) < 0 || log2 > 63)
        return false;
    *out = UINT64_C(1) << log2;
    return true;
}

static void decide_again(struct sim_replay *r, const struct journal_entry *e, struct decision *out)
{
    struct text left = {e->key.raw, e->key.n};
    struct job job = {.value_hash = value_key_hash((struct hb_key){left.p, left.n})};
    job.app_id = key_cut_part(&left);
    job.type = key_cut_part(&left);
    struct pipeline_rules rules = rules_for(r, size_of(key_cut_part(&left), &job.body_bytes));
    pipeline_set_rules(r->pipeline, &rules);
    pipeline_decide(r->pipeline, &job, e->at, out);
    pipeline_commit(r->pipeline, out, e->at);
}

/* ---- what is decided about it ---- */

static int print(const struct sim_replay *r, const struct journal_entry *e)
{
    return r->out != NULL ? journal_print(e, r->out) : 0;
}

static bool same_estimate(double a, double b)
{
    return (a < 0 && b < 0) || !(a < b || a > b);
}

/* A reload can change the mode within a journal. A job that kept its producer's priority does not show the mode. */
static void follow_mode(struct sim_replay *r, struct text reason)
{
    if (r->mode_is_set || text_is(reason, PIPELINE_REASON_PRODUCER))
        return;
    r->mode = PIPELINE_PREDICTIVE;
    if (text_is(reason, PIPELINE_REASON_SHADOW))
        r->mode = PIPELINE_SHADOW;
    if (text_is(reason, PIPELINE_REASON_STATIC))
        r->mode = PIPELINE_STATIC;
}

static int submit_again(struct sim_replay *r, const struct journal_entry *e)
{
    struct decision decision;
    struct journal_entry now = *e;
    follow_mode(r, e->reason);
    decide_again(r, e, &decision);
    now.level = decision.level;
    now.ms = decision.estimate_ms;
    if (!text_is(e->reason, PIPELINE_REASON_PRODUCER))
        now.reason = text_of(decision.reason);
    bool other_level = now.level != e->level;
    bool other_estimate = !same_estimate(now.ms, e->ms);
    r->counts.other_level += other_level;
    r->counts.other_estimate += other_estimate;
    if ((other_level || other_estimate) && r->counts.first_other == 0)
        r->counts.first_other = r->counts.lines;
    return print(r, &now);
}

static int take_job(struct sim_replay *r, const struct journal_entry *e)
{
    r->counts.jobs++;
    if (e->key.n > 0)
        return submit_again(r, e);
    r->counts.without_key++;
    return print(r, e);
}

static int take(struct sim_replay *r, const struct journal_entry *e)
{
    struct text parent = key_parent(&e->key);
    struct hb_lesson lesson = {
        .key = {e->key.raw, e->key.n},
        .parent = {parent.p, parent.n},
        .predicted = e->estimate_ms >= 0,
        .estimate_ms = e->estimate_ms,
        .duration_ms = e->ms,
    };
    switch (e->event) {
    case JOURNAL_JOB: return take_job(r, e);
    case JOURNAL_LEARNED:
        r->counts.learned++;
        pipeline_learn(r->pipeline, &lesson, e->at);
        break;
    case JOURNAL_TIMEOUT:
        r->counts.timeouts++;
        pipeline_censor(r->pipeline, lesson.key, lesson.parent, e->ms > 0 ? e->ms : 0, e->at);
        break;
    }
    return print(r, e);
}

/* ---- lines ---- */

static bool is_head(struct text line)
{
    static const char head[] = JOURNAL_HEAD;
    return text_equal(line, (struct text){head, sizeof head - 2});
}

int sim_replay_line(struct sim_replay *r, struct text line, struct buf *out, struct err *e)
{
    struct journal_entry entry;
    r->out = out;
    if (r->counts.lines++ == 0) {
        if (!is_head(line))
            return err_set(e, ERR_INVALID, "this is not a journal of harbingerd (journal.path)");
        return out != NULL && buf_append(out, JOURNAL_HEAD, strlen(JOURNAL_HEAD)) < 0
                   ? err_plain(e, ERR_NOMEM)
                   : 0;
    }
    if (journal_parse(line, r->families, &entry) < 0)
        return err_set(e, ERR_INVALID, "this is not a journal line");
    if (entry.at < r->last)
        return err_set(e, ERR_INVALID,
                       "earlier than the line before: a daemon was started in between; replay each "
                       "part by itself");
    r->last = entry.at;
    int code = take(r, &entry);
    return code == 0 ? 0 : err_plain(e, code);
}

void sim_replay_counts(const struct sim_replay *r, struct sim_replay_counts *out)
{
    *out = r->counts;
}

/* ---- life ---- */

struct sim_replay *sim_replay_new(const struct hb_predictor_options *o, struct err *e)
{
    struct sim_replay *r = calloc(1, sizeof *r);
    if (r == NULL) {
        err_plain(e, ERR_NOMEM);
        return NULL;
    }
    r->mode = PIPELINE_PREDICTIVE;
    r->families = o->rule == HB_RULE_SEPT;
    struct pipeline_options pipeline = {.rules = rules_for(r, false), .predictor = *o};
    r->pipeline = pipeline_new(&pipeline, e);
    if (r->pipeline != NULL)
        return r;
    sim_replay_free(r);
    return NULL;
}

void sim_replay_set_rules(struct sim_replay *r, const struct pipeline_rules *given, bool sets_mode)
{
    r->chain = given->key.chain;
    struct pipeline_rules rules = rules_for(r, false); /* a journal may begin with a duration */
    pipeline_set_rules(r->pipeline, &rules);
    r->static_level = given->static_level;
    r->static_ctx = given->static_ctx;
    r->mode_is_set = sets_mode;
    if (sets_mode)
        r->mode = given->mode;
}

void sim_replay_free(struct sim_replay *r)
{
    if (r == NULL)
        return;
    pipeline_free(r->pipeline);
    free(r);
}
