#include "core/pipeline/pipeline.h"

#include "core/pipeline/key_name.h"
#include "core/pipeline/overdue.h"
#include "core/pipeline/seen.h"
#include "core/predict/chain.h"
#include "core/predict/hindsight.h"
#include "core/predict/trials.h"
#include "core/predict/value_key.h"

#include <math.h>
#include <stdlib.h>

#define ADVICE_PERIOD    (60 * MONO_S)
#define ADVICE_MIN_JOBS  20
#define ADVICE_MIN_KEYED 100

/* After this many durations, a dial below LEAST_SKILL means that the kinds do not differ. */
#define SKILL_KNOWN_AFTER 100
#define LEAST_SKILL       0.05

/* The cold start lasts for this many durations. */
#define COLD_START_DURATIONS 100

const double pipeline_duration_bounds_ms[PIPELINE_N_DURATION_BOUNDS] = {
    1, 3, 10, 30, 100, 300, 1000, 3000, 10000, 30000, 100000, 300000, 1000000};

struct pipeline {
    struct pipeline_rules rules;
    struct hb_predictor *predictor;
    unsigned n_levels, default_level, shadow_level;
    bool is_sept; /* the predictor's rule is SEPT, so it also tracks the workload as a whole */
    struct hash_seed seed;
    const char *queue;
    uint64_t instance, sequence;
    uint64_t n_learned;  /* durations since the start, including a history */
    mono_t committed_at; /* of the latest job */
    struct seen *seen;
    struct fields *fields;
    struct census *census;   /* may be NULL */
    struct overdue *overdue; /* may be NULL */
    struct tiers *tiers;     /* may be NULL */
    struct trials trials;
    struct pipeline_stats stats;
    struct pipeline_observer observer;
    void (*share)(void *ctx, const struct shared_sample *s); /* may be NULL */
    void *share_ctx;
    struct witness witness, meter; /* all zero if there is none */

    /* The period that pipeline_advise is observing. */
    struct {
        mono_t ends_at; /* 0 until the first period begins */
        uint64_t jobs, reports;
        uint64_t first_key; /* the hash of the period's first key */
        bool mixed_keys;
    } period;
};

struct pipeline *pipeline_new(const struct pipeline_options *o, struct err *err)
{
    char why[160];
    if (!hb_predictor_options_valid(&o->predictor, why, sizeof why)) {
        err_set(err, ERR_INVALID, "predictor: %s", why);
        return NULL;
    }
    struct pipeline *pl = calloc(1, sizeof *pl);
    if (pl == NULL)
        goto out;
    pl->n_levels = o->predictor.levels;
    pl->default_level = o->predictor.default_level;
    pl->is_sept = o->predictor.rule == HB_RULE_SEPT;
    /* SEPT puts most of the work into the last level. If an operator switches back to shadow mode
     * during a backlog, new jobs must not overtake that work, so they get the last level too. */
    pl->shadow_level = pl->is_sept ? o->predictor.levels - 1 : pl->default_level;
    pl->seed = o->seed;
    pl->queue = o->queue;
    pl->instance = o->queue != NULL ? id_instance_for(o->instance, text_of(o->queue)) : o->instance;
    pl->observer = o->observer;
    pl->predictor = hb_predictor_new(&o->predictor);
    pl->seen = seen_new(o->remembered_ids);
    pl->fields = fields_new(&o->fields);
    pl->census = o->keeps_census ? census_new(&o->seed) : NULL;
    if (pl->predictor != NULL && pl->seen != NULL && pl->fields != NULL &&
        (pl->census != NULL || !o->keeps_census)) {
        pipeline_set_rules(pl, &o->rules);
        return pl;
    }
out:
    pipeline_free(pl);
    err_set(err, ERR_NOMEM, "no memory for %u keys and %zu remembered ids", o->predictor.max_keys,
            o->remembered_ids);
    return NULL;
}

void pipeline_free(struct pipeline *pl)
{
    if (pl == NULL)
        return;
    hb_predictor_free(pl->predictor);
    seen_free(pl->seen);
    fields_free(pl->fields);
    census_free(pl->census);
    free(pl->overdue);
    tiers_free(pl->tiers);
    free(pl);
}

void pipeline_set_rules(struct pipeline *pl, const struct pipeline_rules *rules)
{
    pl->rules = *rules;
    chain_enable(pl->predictor, rules->key.chain);
}

int pipeline_bound_waits(struct pipeline *pl)
{
    if (pl->is_sept && pl->overdue == NULL)
        pl->overdue = calloc(1, sizeof *pl->overdue);
    return pl->is_sept && pl->overdue == NULL ? ERR_NOMEM : 0;
}

uint64_t pipeline_instance(const struct pipeline *pl)
{
    return pl->instance;
}

int pipeline_allow_tiers(struct pipeline *pl, bool is_allowed)
{
    bool is_wanted = is_allowed && pipeline_has_tenants(pl);
    if (is_wanted == (pl->tiers != NULL))
        return 0;
    tiers_free(pl->tiers);
    pl->tiers = is_wanted ? tiers_new(pl->n_levels) : NULL;
    return is_wanted && pl->tiers == NULL ? ERR_NOMEM : 0;
}

struct tiers *pipeline_tiers(struct pipeline *pl)
{
    return pl->tiers;
}

struct hb_predictor *pipeline_predictor(struct pipeline *pl)
{
    return pl->predictor;
}

struct fields *pipeline_fields(struct pipeline *pl)
{
    return pl->fields;
}

bool pipeline_reads_fields(const struct pipeline *pl)
{
    return pl->rules.key.fields;
}

uint64_t pipeline_keys_version(const struct pipeline *pl)
{
    return pl->rules.key.fields ? fields_stats(pl->fields).version : 0;
}

const struct census *pipeline_census(const struct pipeline *pl)
{
    return pl->census;
}

const struct pipeline_stats *pipeline_stats(struct pipeline *pl)
{
    pl->stats.remembered_ids = seen_count(pl->seen);
    return &pl->stats;
}

/* ---- job -> key -> decision ---- */

static struct hb_key whole(const struct key *k)
{
    return (struct hb_key){k->raw, k->n};
}

static struct hb_key parent(const struct key *k)
{
    return (struct hb_key){k->n_parent > 0 ? k->raw : NULL, k->n_parent};
}

static struct text kind_of(const struct key *k)
{
    return (struct text){k->raw, value_key_kind(whole(k)).n};
}

/* The key without its size bin or value. A parent that ends with the separator is a producer, not a kind. */
static struct hb_key bare_kind(struct hb_key key, struct hb_key parent)
{
    return parent.n > 0 && parent.p[parent.n - 1] != KEY_SEPARATOR ? parent : key;
}

static void add_hash(struct key *k, uint32_t hash)
{
    size_t n = value_key_append(k->raw, k->n, hash);
    k->n_parent = n > k->n ? k->n : k->n_parent;
    k->n = n;
}

/* Adds the job's value to the key of its kind, if that kind has a field. */
static void add_value(const struct pipeline *pl, const struct job *job, struct key *k)
{
    add_hash(k, pl->rules.key.fields ? fields_hash_value(pl->fields, kind_of(k), job)
                                     : job->value_hash);
}

static bool keeps_priority(const struct pipeline *pl, const struct job *job)
{
    switch (pl->rules.respect_priority) {
    case PIPELINE_RESPECT_ALWAYS: return job->has_priority;
    case PIPELINE_RESPECT_NONZERO: return job->has_priority && job->priority != 0;
    case PIPELINE_RESPECT_NEVER: break;
    }
    return false;
}

/* The most specific name in the table counts: the key, the key without its size bin, or the label. */
static int static_level_of(const struct pipeline_rules *rules, struct key key, struct text label)
{
    char name[KEY_PRINT_BYTES];
    for (; memchr(key.raw, KEY_SEPARATOR, key.n) != NULL; key.n--) {
        size_t n = key_name_print(&key, name);
        int level = rules->static_level(rules->static_ctx, (struct text){name, n});
        if (level >= 0)
            return level;
        while (key.raw[key.n - 1] != KEY_SEPARATOR)
            key.n--;
    }
    return rules->static_level(rules->static_ctx, label);
}

void pipeline_choose_level(const struct pipeline *pl, const struct hb_prediction *p,
                           struct text label, struct decision *decision)
{
    int by_hand = -1;
    decision->level = pl->default_level;
    switch (pl->rules.mode) {
    case PIPELINE_STATIC:
        decision->reason = PIPELINE_REASON_STATIC;
        if (pl->rules.static_level != NULL && label.n > 0)
            by_hand = static_level_of(&pl->rules, decision->key, label);
        if (by_hand >= 0)
            decision->level = (unsigned)by_hand;
        break;
    case PIPELINE_SHADOW:
        decision->reason = PIPELINE_REASON_SHADOW;
        decision->level = pl->shadow_level;
        break;
    case PIPELINE_PREDICTIVE:
        decision->reason = hb_reason_name(p->reason);
        decision->level = p->level;
        break;
    }
}

static void count_job(struct pipeline *pl, const struct decision *decision)
{
    const struct key *key = &decision->key;
    pl->stats.jobs++;
    pl->stats.demoted += decision->is_demoted;
    pl->stats.by_predicted[decision->prediction.level]++;
    if (decision->keep_priority)
        pl->stats.kept_priority++;
    else
        pl->stats.by_level[decision->level]++;

    bool is_first = pl->period.jobs++ == 0;
    pl->period.mixed_keys |= decision->has_arrived_before; /* spilling sorts jobs by their kind */
    pl->period.mixed_keys |= value_key_hash(whole(key)) != 0;
    if (pl->period.mixed_keys)
        return;
    bool hashed = pl->census != NULL && !decision->visit.refused;
    uint64_t hash = hashed ? decision->visit.hash : hash_bytes(&pl->seed, key->raw, key->n);
    if (is_first)
        pl->period.first_key = hash;
    else if (hash != pl->period.first_key)
        pl->period.mixed_keys = true;
}

size_t pipeline_print_id(const struct pipeline *pl, const struct decision *decision,
                         char out[ID_PRINT_BYTES])
{
    const struct hb_prediction *p = &decision->prediction;
    struct id id = {.instance = pl->instance,
                    .sequence = pl->sequence + 1,
                    .level = p->level,
                    .estimate_us =
                        decision->is_scored ? llround(p->estimate_ms * 1000) : ID_NO_ESTIMATE};
    return id_print(&id, out);
}

/* Takes the label out of the decision's key if the census suspects it of being an id. */
static void check_label(const struct pipeline *pl, const struct job *job,
                        const struct key_part *label, mono_t now, struct decision *decision)
{
    decision->visit = census_check(pl->census, &decision->key, label, now);
    if (!decision->visit.refused)
        return;
    struct key_rules unlabelled = pl->rules.key;
    struct key_part none;
    char scratch[JOB_SCRATCH_BYTES];
    unlabelled.n_label = 0;
    key_of(&unlabelled, job, &decision->key, &none, scratch);
}

/* At a cold start short jobs end first, so a new kind borrows their duration. If those estimates were scored,
 * they would discredit the good ones that follow within a second. */
static bool is_scored(const struct pipeline *pl, const struct hb_prediction *p)
{
    return p->has_estimate && (p->reason != HB_FAMILY || pl->n_learned >= COLD_START_DURATIONS);
}

/* Sets the decision's key. The label may point into `scratch`. */
static struct key_part choose_key(const struct pipeline *pl, const struct job *job, mono_t now,
                                  struct decision *out, char scratch[JOB_SCRATCH_BYTES])
{
    struct key_part label;
    key_of(&pl->rules.key, job, &out->key, &label, scratch);
    if (pl->census != NULL)
        check_label(pl, job, &label, now, out);
    add_value(pl, job, &out->key);
    return label;
}

struct key pipeline_key(const struct pipeline *pl, const struct job *job, mono_t now)
{
    struct decision decision;
    char scratch[JOB_SCRATCH_BYTES];
    choose_key(pl, job, now, &decision, scratch);
    return decision.key;
}

/* The borrowed estimate does not order the rest of a flood, so those jobs must not count against the dial either. */
static void try_new_kind(const struct pipeline *pl, struct decision *d)
{
    struct hb_key kind = bare_kind(whole(&d->key), parent(&d->key));
    enum trial_verdict verdict = trials_judge(&pl->trials, pl->predictor, kind, d->level);
    if (verdict == TRIAL_NOT_NEEDED)
        return;
    d->is_trial = verdict == TRIAL_GRANTED;
    d->is_scored &= d->is_trial;
    d->level = d->is_trial ? 0 : pl->shadow_level;
    d->reason = d->is_trial ? PIPELINE_REASON_TRIAL : PIPELINE_REASON_NEW_KIND;
}

static void demote(const struct pipeline *pl, struct decision *d)
{
    d->is_demoted = true;
    d->is_trial = false;
    d->level = pl->shadow_level;
    d->reason = PIPELINE_REASON_OVERDUE;
}

static bool may_demote(const struct pipeline *pl, const struct decision *d)
{
    return pl->overdue != NULL && pl->rules.mode == PIPELINE_PREDICTIVE && !d->keep_priority &&
           d->level != pl->shadow_level;
}

uint32_t pipeline_tenant_hash(const struct pipeline *pl, const struct job *job)
{
    char scratch[JOB_SCRATCH_BYTES];
    if (pl->rules.n_tenant == 0)
        return 0;
    struct text name = key_source_first(pl->rules.tenant, pl->rules.n_tenant, job, scratch).text;
    name = name.n > 0 ? name : text_of("-");
    return (uint32_t)hash_bytes(&pl->seed, name.p, name.n);
}

/* The tier follows the final level. Otherwise demoted jobs would not count for their successors, and a flood would stay on top. */
static void choose_tier(const struct pipeline *pl, const struct job *job, mono_t now,
                        struct decision *d)
{
    d->fair = (struct tiers_job){
        .tenant = pipeline_tenant_hash(pl, job), .rank = job->rank, .level = (uint8_t)d->level};
    if (may_demote(pl, d) && tiers_is_overdue(pl->tiers, d->fair, now))
        demote(pl, d);
    d->fair.level = (uint8_t)d->level;
    d->fair.tier = (uint8_t)tiers_choose(pl->tiers, d->fair);
}

void pipeline_decide(struct pipeline *pl, const struct job *job, mono_t now, struct decision *out)
{
    struct hb_prediction *p = &out->prediction;
    char scratch[JOB_SCRATCH_BYTES];
    struct key_part label = choose_key(pl, job, now, out, scratch);

    *p = (struct hb_prediction){.level = pl->default_level};
    if (pl->rules.mode != PIPELINE_STATIC)
        hb_predictor_predict(pl->predictor, whole(&out->key), parent(&out->key), now, p);

    bool orders = (p->has_estimate || p->is_guess) && pl->rules.mode == PIPELINE_PREDICTIVE;
    out->estimate_ms = orders ? p->estimate_ms : -1;
    out->has_arrived_before = out->is_passed = out->is_trial = out->is_demoted = false;
    out->fair = (struct tiers_job){0};
    out->is_scored = is_scored(pl, p);
    out->keep_priority = keeps_priority(pl, job);
    out->priority = job->priority;
    pipeline_choose_level(pl, p, label.text, out);
    if (out->keep_priority)
        out->reason = PIPELINE_REASON_PRODUCER;
    else if (orders && p->reason != HB_PREDICTED)
        try_new_kind(pl, out);
    if (pl->tiers != NULL)
        choose_tier(pl, job, now, out);
    else if (may_demote(pl, out) && overdue_is_due(pl->overdue, now))
        demote(pl, out);
}

bool pipeline_has_tenants(const struct pipeline *pl)
{
    return pl->rules.n_tenant > 0 && pl->rules.mode != PIPELINE_SHADOW;
}

struct text pipeline_tenant(const struct pipeline *pl, const struct job *job,
                            char scratch[JOB_SCRATCH_BYTES])
{
    if (!pipeline_has_tenants(pl))
        return (struct text){NULL, 0};
    struct text name = key_source_first(pl->rules.tenant, pl->rules.n_tenant, job, scratch).text;
    return name.n > 0 ? name : text_of("-");
}

/* A job that is not scored ends without its estimate, so hindsight could not take its count back. */
void pipeline_note_arrival(struct pipeline *pl, const struct decision *decision)
{
    if (decision->is_scored || !hindsight_is_used(pl->predictor))
        hb_predictor_arrived(pl->predictor, &decision->prediction);
}

void pipeline_commit(struct pipeline *pl, const struct decision *decision, mono_t now)
{
    pl->sequence++;
    pl->committed_at = now;
    if (!decision->has_arrived_before)
        pipeline_note_arrival(pl, decision);
    count_job(pl, decision);
    if (decision->is_trial)
        trials_begin(&pl->trials, bare_kind(whole(&decision->key), parent(&decision->key)));
    if (pl->overdue != NULL)
        overdue_published(pl->overdue, pl->sequence,
                          decision->level == pl->shadow_level && !decision->keep_priority,
                          decision->estimate_ms, now);
    if (pl->tiers != NULL)
        tiers_published(pl->tiers, pl->sequence, decision->fair, decision->estimate_ms, now);
    if (pl->census != NULL)
        census_count(pl->census, &decision->visit, &decision->key, now);
    if (pl->observer.decided != NULL)
        pl->observer.decided(pl->observer.ctx, decision, now);
}

bool pipeline_tells_kinds_apart(const struct pipeline *pl)
{
    if (pl->rules.mode != PIPELINE_PREDICTIVE)
        return pl->rules.mode == PIPELINE_STATIC;
    return !pl->is_sept || pl->n_learned < SKILL_KNOWN_AFTER ||
           hb_workload_dial(hb_predictor_workload(pl->predictor)) >= LEAST_SKILL;
}

double pipeline_estimate(struct pipeline *pl, struct hb_key key, struct hb_key parent)
{
    return pl->rules.mode == PIPELINE_PREDICTIVE ? hb_predictor_estimate(pl->predictor, key, parent)
                                                 : -1;
}

/* ---- the witness ---- */

void pipeline_set_witness(struct pipeline *pl, const struct witness *w)
{
    pl->witness = *w;
}

void pipeline_set_meter(struct pipeline *pl, const struct witness *w)
{
    pl->meter = *w;
}

void pipeline_witness_arrival(const struct pipeline *pl, uint64_t number, const struct job *job,
                              const struct decision *decision, mono_t at)
{
    struct witness_id id = {pl->instance, number != 0 ? number : pl->sequence};
    if (pl->rules.key.fields)
        fields_arrived(pl->fields, id.number, kind_of(&decision->key), job, pl->committed_at);
    if (pl->witness.arrived != NULL)
        pl->witness.arrived(pl->witness.ctx, id, job, decision, at);
    if (pl->meter.arrived != NULL)
        pl->meter.arrived(pl->meter.ctx, id, job, decision, at);
}

/* The meter and the fields know only the jobs that have arrived in this process. The result is that of fields_ended. */
static uint32_t tell_own_outcome(const struct pipeline *pl, struct witness_id id,
                                 enum witness_outcome outcome, double duration_ms, mono_t now)
{
    if (id.instance != pl->instance)
        return 0;
    if (pl->tiers != NULL)
        tiers_reported(pl->tiers, id.number, duration_ms);
    if (pl->meter.ended != NULL)
        pl->meter.ended(pl->meter.ctx, id, outcome, duration_ms, now);
    if (!pl->rules.key.fields)
        return 0;
    uint32_t hash = fields_ended(pl->fields, id.number, outcome == WITNESS_OK ? duration_ms : -1);
    if (hash != 0 && pl->meter.valued != NULL)
        pl->meter.valued(pl->meter.ctx, id, hash);
    return hash;
}

static uint32_t tell_outcome(const struct pipeline *pl, struct witness_id id,
                             enum witness_outcome outcome, double duration_ms, mono_t now)
{
    if (pl->witness.ended != NULL)
        pl->witness.ended(pl->witness.ctx, id, outcome, duration_ms, now);
    if (pl->overdue != NULL && id.instance == pl->instance)
        overdue_reported(pl->overdue, id.number, duration_ms);
    return tell_own_outcome(pl, id, outcome, duration_ms, now);
}

void pipeline_witness_outcome(const struct pipeline *pl, uint64_t number,
                              enum witness_outcome outcome, double duration_ms, mono_t now)
{
    tell_outcome(pl, (struct witness_id){pl->instance, number}, outcome,
                 duration_ms <= pl->rules.max_duration_ms ? duration_ms : -1, now);
}

void pipeline_meter_failure(const struct pipeline *pl, uint64_t number, bool is_final, mono_t now)
{
    struct witness_id id = {pl->instance, number};
    tell_own_outcome(pl, id, WITNESS_ERROR, -1, now);
    if (is_final)
        tell_own_outcome(pl, id, WITNESS_DEAD, -1, now);
}

void pipeline_meter_poll(const struct pipeline *pl, uint64_t number)
{
    if (pl->meter.polled != NULL)
        pl->meter.polled(pl->meter.ctx, (struct witness_id){pl->instance, number});
}

/* The witnesses infer the waits and the number of workers from the times at which jobs end. Without `ended_ago_ms`, all jobs
 * of a batch would seem to have run at once. An absurd value is taken for a clock error. */
static mono_t ended_at(const struct pipeline *pl, const struct report *r, mono_t now)
{
    bool known =
        r->ended_ago_ms > 0 && r->ended_ago_ms <= fmin(pl->rules.max_duration_ms, mono_to_ms(now));
    return known ? now - (mono_t)(r->ended_ago_ms * (double)MONO_MS) : now;
}

static uint32_t witness_report(const struct pipeline *pl, const struct report *r, mono_t now)
{
    static const enum witness_outcome outcomes[] = {[REPORT_OK] = WITNESS_OK,
                                                    [REPORT_ERROR] = WITNESS_ERROR,
                                                    [REPORT_TIMEOUT] = WITNESS_TIMEOUT};
    struct id id;
    if (r == NULL || id_parse(r->id, &id) < 0)
        return 0;
    bool known = r->has_duration && r->duration_ms <= pl->rules.max_duration_ms;
    return tell_outcome(pl, (struct witness_id){id.instance, id.sequence}, outcomes[r->outcome],
                        known ? r->duration_ms : -1, ended_at(pl, r, now));
}

/* ---- report -> learning ---- */

static void count_duration(struct pipeline_stats *s, double ms)
{
    size_t i = 0;
    while (i < PIPELINE_N_DURATION_BOUNDS && ms > pipeline_duration_bounds_ms[i])
        i++;
    s->durations[i]++;
    s->duration_ms += ms;
}

/* Scores the prediction that was made when the job arrived, and only then learns the duration.
 * Returns false if the predictor refuses the sample. */
static bool observe(struct pipeline *pl, const struct hb_lesson *l, mono_t now)
{
    bool learned = hindsight_learn(pl->predictor, l, now);
    pl->n_learned += learned;
    if (learned)
        trials_learned(&pl->trials, pl->predictor, bare_kind(l->key, l->parent), l->duration_ms);
    if (learned && pl->observer.learned != NULL)
        pl->observer.learned(pl->observer.ctx, l, now);
    return learned;
}

static bool censor(struct pipeline *pl, const struct hb_lesson *l, mono_t now)
{
    bool marked = hb_predictor_censor(pl->predictor, l->key, l->parent, l->duration_ms, now);
    if (marked && pl->observer.timed_out != NULL)
        pl->observer.timed_out(pl->observer.ctx, l->key, l->parent, l->duration_ms, now);
    return marked;
}

static bool take_sample(struct pipeline *pl, const struct shared_sample *s, mono_t now)
{
    return s->timed_out ? censor(pl, &s->lesson, now) : observe(pl, &s->lesson, now);
}

static bool take_own_sample(struct pipeline *pl, const struct shared_sample *s, mono_t now)
{
    if (!take_sample(pl, s, now))
        return false;
    if (!s->timed_out)
        count_duration(&pl->stats, s->lesson.duration_ms);
    if (pl->share != NULL)
        pl->share(pl->share_ctx, s);
    return true;
}

/* Remembers the id. Returns true if it was known already. */
static bool is_duplicate(struct pipeline *pl, struct text id)
{
    return id.n > 0 && seen_add(pl->seen, hash_bytes(&pl->seed, id.p, id.n));
}

void pipeline_share_with(struct pipeline *pl,
                         void (*share)(void *ctx, const struct shared_sample *s), void *ctx)
{
    pl->share = share;
    pl->share_ctx = ctx;
}

/* Any replica can get the report of a job that this one has forwarded. */
bool pipeline_learn_shared(struct pipeline *pl, const struct shared_sample *s, mono_t now)
{
    struct id id;
    if (s->id.n > 0 && id_parse(s->id, &id) == 0)
        tell_own_outcome(pl, (struct witness_id){id.instance, id.sequence}, WITNESS_OK,
                         s->lesson.duration_ms, now);
    pl->period.reports++;
    return s->lesson.duration_ms <= pl->rules.max_duration_ms && !is_duplicate(pl, s->id) &&
           take_sample(pl, s, now);
}

/* A report need not have an id, but an id that is present must be in Harbinger's format. The id
 * carries the prediction that was made when the job arrived, which drift detection needs. */
static enum pipeline_report_result learn(struct pipeline *pl, const struct report *r,
                                         const struct key *key, mono_t now)
{
    struct id id = {.estimate_us = ID_NO_ESTIMATE};
    if (r->id.n > 0 && id_parse(r->id, &id) < 0)
        return PIPELINE_MALFORMED;
    if (r->id.n == 0)
        pl->stats.no_id++;
    if (is_duplicate(pl, r->id))
        return PIPELINE_DUPLICATE;

    struct hb_lesson lesson = {
        .key = whole(key),
        .parent = parent(key),
        .predicted = id.estimate_us != ID_NO_ESTIMATE,
        .level = id.level,
        .estimate_ms = (double)id.estimate_us / 1000,
        .duration_ms = r->duration_ms,
    };
    struct shared_sample sample = {.lesson = lesson, .reported = !r->is_local, .id = r->id};
    return take_own_sample(pl, &sample, now) ? PIPELINE_LEARNED : PIPELINE_MALFORMED;
}

/* The prediction was for the whole job, not for this attempt, so it is scored only when the job
 * succeeds. */
static void learn_failure(struct pipeline *pl, const struct hb_lesson *l, bool reported, mono_t now)
{
    struct shared_sample sample = {
        .lesson = {.key = l->key, .parent = l->parent, .duration_ms = l->duration_ms},
        .reported = reported};
    if (pl->is_sept && l->duration_ms <= pl->rules.max_duration_ms &&
        l->duration_ms > hb_predictor_estimate(pl->predictor, l->key, l->parent))
        (void)take_own_sample(pl, &sample, now);
}

void pipeline_learn_failure(struct pipeline *pl, const struct hb_lesson *l, mono_t now)
{
    learn_failure(pl, l, false, now);
}

/* Handles the report of a failed attempt. Its id is not remembered, so that the report of a later,
 * successful attempt does not count as a duplicate. */
static enum pipeline_report_result take_error(struct pipeline *pl, const struct report *r,
                                              mono_t now)
{
    struct key key;
    if (r->has_duration && key_parse(r->key, pl->rules.key.families, &key) == 0) {
        struct hb_lesson sample = {
            .key = whole(&key), .parent = parent(&key), .duration_ms = r->duration_ms};
        learn_failure(pl, &sample, !r->is_local, now);
    }
    return PIPELINE_ERROR;
}

/* How long a job ran before it timed out, or 0 if that is unknown. A duration above max_duration_ms
 * is taken for a clock error. */
static double given_up_after_ms(const struct pipeline *pl, const struct report *r)
{
    bool known =
        r->has_duration && r->duration_ms > 0 && r->duration_ms <= pl->rules.max_duration_ms;
    return known ? r->duration_ms : 0;
}

/* A job that was forwarded before its kind had a field still teaches the key of its value, which `value_hash` gives. So a
 * first burst prepares the order of the second. */
static enum pipeline_report_result take_report(struct pipeline *pl, const struct report *r,
                                               uint32_t value_hash, mono_t now)
{
    struct key key;
    if (r == NULL)
        return PIPELINE_MALFORMED;
    if (r->outcome == REPORT_ERROR)
        return take_error(pl, r, now);
    if (key_parse(r->key, pl->rules.key.families, &key) < 0)
        return PIPELINE_NO_KEY;
    if (r->outcome == REPORT_TIMEOUT) {
        struct shared_sample sample = {.lesson = {.key = whole(&key),
                                                  .parent = parent(&key),
                                                  .duration_ms = given_up_after_ms(pl, r)},
                                       .timed_out = true,
                                       .reported = !r->is_local};
        return take_own_sample(pl, &sample, now) ? PIPELINE_TIMEOUT : PIPELINE_NO_KEY;
    }
    if (!r->has_duration)
        return PIPELINE_MALFORMED;
    if (r->duration_ms < 0)
        return PIPELINE_NEGATIVE;
    if (r->duration_ms > pl->rules.max_duration_ms)
        return PIPELINE_TOO_LONG;
    if (value_key_hash(whole(&key)) == 0)
        add_hash(&key, value_hash);
    return learn(pl, r, &key, now);
}

enum addressee { FOR_US, FOR_ANOTHER, FOR_ANY };

static enum addressee addressee_of(const struct pipeline *pl, const struct report *r)
{
    struct id id;
    if (pl->queue == NULL)
        return FOR_US;
    if (r != NULL && r->queue.n > 0)
        return text_is(r->queue, pl->queue) ? FOR_US : FOR_ANOTHER;
    if (r == NULL || id_parse(r->id, &id) < 0)
        return FOR_ANY;
    return id_same_queue(id.instance, pl->instance) ? FOR_US : FOR_ANOTHER;
}

void pipeline_report(struct pipeline *pl, const struct report *report, mono_t now)
{
    enum addressee addressee = addressee_of(pl, report);
    pl->stats.unaddressed_reports += addressee == FOR_ANY;
    if (addressee == FOR_ANOTHER) {
        pl->stats.foreign_reports++;
        return;
    }
    pl->period.reports++;
    uint32_t value_hash = witness_report(pl, report, now);
    pl->stats.reports[take_report(pl, report, value_hash, now)]++;
}

void pipeline_learn(struct pipeline *pl, const struct hb_lesson *l, mono_t now)
{
    pl->period.reports++;
    if (l->duration_ms > pl->rules.max_duration_ms) {
        pl->stats.reports[PIPELINE_TOO_LONG]++;
        return;
    }
    if (take_own_sample(pl, &(struct shared_sample){.lesson = *l}, now))
        pl->stats.settled++;
}

/* The workload statistics cover only jobs that had an estimate when they arrived. So a job from a
 * log is first predicted and scored as if it had just arrived. */
static void learn_workload(struct pipeline *pl, const struct key *key, double duration_ms,
                           mono_t at)
{
    struct hb_prediction p;
    hb_predictor_predict(pl->predictor, whole(key), parent(key), at, &p);
    hb_predictor_arrived(pl->predictor, &p);
    if (p.has_estimate)
        hb_predictor_score(pl->predictor, p.level, p.estimate_ms, duration_ms);
}

void pipeline_learn_history(struct pipeline *pl, const struct job *job, double duration_ms,
                            mono_t at)
{
    struct key key;
    struct key_part label;
    char scratch[JOB_SCRATCH_BYTES];
    key_of(&pl->rules.key, job, &key, &label, scratch);
    add_value(pl, job, &key);
    if (pl->rules.key.fields)
        fields_teach(pl->fields, kind_of(&key), job, duration_ms);
    if (pl->is_sept)
        learn_workload(pl, &key, duration_ms, at);
    pl->n_learned +=
        hb_predictor_observe(pl->predictor, whole(&key), parent(&key), duration_ms, at);
}

void pipeline_censor(struct pipeline *pl, struct hb_key key, struct hb_key parent, double lease_ms,
                     mono_t now)
{
    struct shared_sample sample = {
        .lesson = {.key = key, .parent = parent, .duration_ms = lease_ms}, .timed_out = true};
    if (take_own_sample(pl, &sample, now))
        pl->stats.overrun++;
}

struct report_call {
    struct pipeline *pipeline;
    mono_t now;
};

static void report_element(void *ctx, const struct report *r)
{
    const struct report_call *call = ctx;
    pipeline_report(call->pipeline, r, call->now);
}

void pipeline_report_body(struct pipeline *pl, const char *body, size_t n, mono_t now)
{
    struct report_call call = {pl, now};
    report_parse(body, n, report_element, &call);
}

const char *pipeline_report_result_name(enum pipeline_report_result r)
{
    static const char *const names[] = {
#define PIPELINE_REPORT_WORD(name, word) word,
        PIPELINE_REPORT_MAP(PIPELINE_REPORT_WORD)
#undef PIPELINE_REPORT_WORD
    };
    return names[r];
}

/* ---- advice about the set-up ---- */

bool pipeline_advise(struct pipeline *pl, mono_t now, struct pipeline_advice *out)
{
    if (pl->period.ends_at == 0)
        pl->period.ends_at = mono_add(now, ADVICE_PERIOD);
    if (now < pl->period.ends_at)
        return false;
    *out = (struct pipeline_advice){
        .no_reports = pl->period.jobs >= ADVICE_MIN_JOBS && pl->period.reports == 0,
        .one_key = pl->period.jobs >= ADVICE_MIN_KEYED && !pl->period.mixed_keys,
    };
    pl->period.ends_at = mono_add(now, ADVICE_PERIOD);
    pl->period.jobs = pl->period.reports = 0;
    pl->period.mixed_keys = false;
    return true;
}
