/*
 * The dead-letter exchange, the TTL and the delivery limit of both queues. Each of the intake's is an argument or comes from a
 * policy, which can change. The plain queue gets the same.
 *
 * As in RabbitMQ, an argument overrides the policy's exchange, and the lower of two numbers applies. A message keeps the deadline
 * that it got when it entered the queue.
 */
#include "io/amqp/header_names.h"
#include "sim/sidecar/short.h"

#include <stdio.h>
#include <string.h>

#define DEAD_EXCHANGE  "dead"
#define OTHER_EXCHANGE "dead.other"
#define LONG_TTL       (600 * MONO_S)

/* ---- the rules in force ---- */

static mono_t or_never(mono_t ttl)
{
    return ttl > 0 ? ttl : MONO_NEVER;
}

static struct rule_set combine(struct rule_set arguments, struct rule_set policy)
{
    if (arguments.exchange == NULL)
        arguments.exchange = policy.exchange;
    if (or_never(policy.ttl) < or_never(arguments.ttl))
        arguments.ttl = policy.ttl;
    if (policy.delivery_limit > 0 &&
        (arguments.delivery_limit == 0 || policy.delivery_limit < arguments.delivery_limit))
        arguments.delivery_limit = policy.delivery_limit;
    return arguments;
}

struct rule_set rules_in_force(const struct world *w, const struct rabbit *q)
{
    const struct rulebook *b = &w->site->rules;
    return is_work_queue(w, q) ? b->work : combine(b->arguments, b->policies[b->current].rules);
}

static void enforce(struct world *w, struct rabbit *q)
{
    struct rule_set rules = rules_in_force(w, q);
    unsigned limit = rules.delivery_limit > 0 ? rules.delivery_limit : DEFAULT_DELIVERY_LIMIT;
    q->ttl = rules.ttl;
    q->delivery_limit = q->is_quorum ? limit : 0;
    short_follow_rules(w);
    TRACE(w, "RULES of the %s: exchange=%s ttl=%dms delivery_limit=%u",
          q == w->work ? "work queue" : "intake", rules.exchange != NULL ? rules.exchange : "none",
          (int)(q->ttl / MONO_MS), q->delivery_limit);
}

static unsigned policy_at(const struct rulebook *b, mono_t at)
{
    unsigned i = b->current;
    while (i > 0 && b->policies[i].from >= at)
        i--;
    return i;
}

mono_t rules_shortest_ttl(const struct world *w, mono_t since)
{
    const struct rulebook *b = &w->site->rules;
    mono_t ttl = or_never(b->arguments.ttl);
    for (unsigned i = policy_at(b, since); i <= b->current; i++)
        ttl = mono_min(ttl, or_never(b->policies[i].rules.ttl));
    return ttl;
}

mono_t rules_longest_ttl(const struct world *w, mono_t since)
{
    const struct rulebook *b = &w->site->rules;
    mono_t ttl = 0;
    for (unsigned i = policy_at(b, since); i <= b->current; i++)
        ttl = mono_max(ttl, or_never(b->policies[i].rules.ttl));
    return mono_min(ttl, or_never(b->arguments.ttl));
}

/* ---- what a daemon sees and does ---- */

static struct queue_number in_ms(mono_t ttl)
{
    return (struct queue_number){ttl > 0, ttl / MONO_MS};
}

void rules_show(const struct world *w, const struct rabbit *q, struct queue_facts *facts)
{
    struct rule_set arguments = q == w->work ? w->site->rules.work : w->site->rules.arguments;
    struct rule_set seen = rules_in_force(w, q);
    mono_t unseen_from = w->site->rules.unseen_from;
    facts->policy_sight =
        unseen_from != 0 && w->now >= unseen_from ? POLICIES_UNSEEN : POLICIES_SEEN;
    facts->has_dead_letters = seen.exchange != NULL;
    facts->dead_letters_by_policy = seen.exchange != NULL && arguments.exchange == NULL;
    snprintf(facts->dead_letter_exchange, sizeof facts->dead_letter_exchange, "%s",
             seen.exchange != NULL ? seen.exchange : "");
    facts->policy_digest = q == w->work ? 0 : w->site->rules.current + 1;
    facts->message_ttl_ms = in_ms(seen.ttl);
    facts->ttl_argument_ms = in_ms(arguments.ttl);
    facts->has_delivery_limit = q->is_quorum && seen.delivery_limit > 0;
    facts->delivery_limit = facts->has_delivery_limit ? seen.delivery_limit : 0;
    facts->delivery_limit_by_policy = seen.delivery_limit != arguments.delivery_limit;
    bool shows_length = q->max_length > 0 && (shows_limits(q) || unseen_from == 0);
    facts->max_length = (struct queue_number){shows_length, shows_length ? q->max_length : 0};
    facts->drops_head = q->overflow == DROP_HEAD;
}

bool rules_show_unkept_limit(const struct world *w)
{
    const char *exchange = w->site->rules.work.exchange;
    bool sends_back = exchange != NULL && is_back_exchange(text_of(exchange));
    return w->site->rules.unseen_from == 0 && w->rabbit.max_length > 0 &&
           (sends_back || w->work->max_length == 0);
}

void rules_create_work_queue(struct world *w, const struct topology_object *o,
                             const struct queue_facts *intake, struct server_version version)
{
    struct rulebook *b = &w->site->rules;
    struct shape shape;
    if (b->has_work_queue)
        return;
    shape_init(&shape);
    o->inherit(o->inherit_ctx, version, 0, &shape);
    if (w->plant->in_work_shape != NULL)
        w->plant->in_work_shape(intake, &shape);
    struct queue_facts *made = world_alloc(w, sizeof *made); /* it keeps the exchange's name */
    *made = queue_facts_of(w->work->is_quorum ? TOPOLOGY_QUORUM : TOPOLOGY_CLASSIC, &shape);
    b->has_work_queue = true;
    b->work =
        (struct rule_set){made->has_dead_letters ? made->dead_letter_exchange : NULL,
                          made->message_ttl_ms.value * MONO_MS, (unsigned)made->delivery_limit};
    if (b->inherits_length)
        w->work->max_length = (unsigned)made->max_length.value;
    enforce(w, w->work);
}

/* A daemon that has not seen the intake yet gets the new policy with its first look. */
static void learn(struct world *w, const struct action *e)
{
    const struct queue_check_options *check = &process_of(w, e->host)->check;
    struct topology_of *t = check->topology;
    if (!t->facts[0].policies_known)
        return;
    TRACE(w, "replica %d reads the policy", NUMBER(w, replicas, e->host));
    rules_show(w, &w->rabbit, &t->facts[0]);
    rules_show(w, w->work, &t->facts[t->work_facts - t->facts]);
    check->on_facts(check->ctx);
}

void rules_teach(struct world *w, struct replica *r, mono_t at)
{
    world_at(w, at, (struct action){.run = learn, .host = r, .epoch = &r->epoch});
}

static void let_replicas_learn(struct world *w)
{
    FOR_EACH_REPLICA (r, w)
        if (r->is_running)
            rules_teach(w, r, w->now + world_ms(w, 0, LEARNS_WITHIN / MONO_MS));
}

static void change_policy(struct world *w, const struct action *e)
{
    w->site->rules.current++;
    enforce(w, &w->rabbit);
    let_replicas_learn(w);
}

static void add_late_limit(struct world *w, const struct action *e)
{
    const struct rulebook *b = &w->site->rules;
    TRACE(w, "RULES of the intake: max_length=%u", b->late_limit.max_length);
    w->rabbit.max_length = b->late_limit.max_length;
    w->work->max_length = b->late_limit.is_for_all_queues ? b->late_limit.max_length : 0;
    short_follow_rules(w);
    let_replicas_learn(w);
}

static void lose_api(struct world *w, const struct action *e)
{
    let_replicas_learn(w);
}

/* ---- the draw ---- */

void rules_lose_api(struct world *w, mono_t at)
{
    w->site->rules.unseen_from = at;
}

static mono_t draw_ttl(struct world *w)
{
    return world_chance(w, 70) ? (500 + world_below(w, 8000)) * MONO_MS : LONG_TTL;
}

/* The limits lie on both sides of the work queue's default, and of two rounds through that queue. */
static unsigned draw_delivery_limit(struct world *w)
{
    return world_chance(w, 30) ? DEFAULT_DELIVERY_LIMIT - 1 + world_below(w, 4)
                               : 10 + world_below(w, 41);
}

/* Sets each rule with that chance, and the exchange with twice that. */
static struct rule_set draw_rules(struct world *w, uint32_t percent)
{
    struct rule_set rules = {0};
    if (world_chance(w, 2 * percent))
        rules.exchange = world_chance(w, 50) ? DEAD_EXCHANGE : OTHER_EXCHANGE;
    if (world_chance(w, percent))
        rules.ttl = draw_ttl(w);
    if (world_chance(w, percent) && w->rabbit.is_quorum)
        rules.delivery_limit = draw_delivery_limit(w);
    return rules;
}

static struct rule_set *add_policy(struct world *w, mono_t from)
{
    struct rulebook *b = &w->site->rules;
    struct policy *p = &b->policies[++b->n_changes];
    p->from = from;
    w->calm_at = mono_max(w->calm_at, from);
    return &p->rules;
}

/* A classic work queue would deliver a poison job for ever, so the work queue has the intake's type. */
static void draw_failures(struct world *w)
{
    w->work->is_quorum = w->rabbit.is_quorum;
    world_skip_draw(w);
    w->site->rules.percent_rejected = 5 + world_below(w, 40);
    w->site->rules.percent_requeued = world_chance(w, 60) ? 1 + world_below(w, 6) : 0;
}

void rules_draw_changes(struct world *w, mono_t from, mono_t until)
{
    struct rulebook *b = &w->site->rules;
    world_skip_draw(w);
    b->arguments = draw_rules(w, 10);
    b->policies[0].rules = draw_rules(w, 35);
    for (uint32_t n = world_below(w, MOST_POLICIES); n > 0; n--) {
        from += world_ms(w, 0, (uint32_t)((until - from) / MONO_MS));
        struct rule_set rules = draw_rules(w, 35);
        *add_policy(w, from) = rules;
    }
    draw_failures(w);
}

/* The exchange does not change. The product supports no more than that. */
void rules_draw_bounded_intake(struct world *w)
{
    struct rulebook *b = &w->site->rules;
    w->rabbit.max_length = 10 + world_below(w, 50);
    w->rabbit.overflow = world_chance(w, 50) ? DROP_HEAD : REJECT_PUBLISH;
    w->rabbit.has_policy = world_chance(w, 50);
    bool by_policy = world_chance(w, 70);
    (by_policy ? &b->policies[0].rules : &b->arguments)->exchange = DEAD_EXCHANGE;
    b->inherits_length = true;
    draw_failures(w);
    b->percent_requeued = 0;
    w->site->may_lag = MONO_NEVER; /* the two runs lose different jobs to the limit */
}

/* The work queue has the rules that the intake had first, as release 0.5.0 copies them. */
void rules_draw_older_work_queue(struct world *w, mono_t at)
{
    struct rulebook *b = &w->site->rules;
    struct rule_set later = {0};
    uint32_t rule = world_below(w, w->rabbit.is_quorum ? 3 : 2);
    if (rule == 0) {
        later.exchange = DEAD_EXCHANGE;
    } else if (rule == 1) {
        b->work.ttl = (500 + world_below(w, 3000)) * MONO_MS;
        later.ttl = world_chance(w, 50) ? LONG_TTL : 0;
    } else {
        b->work.delivery_limit = 10;
        later.delivery_limit = 15 + world_below(w, 30);
    }
    if (at == START && rule == 0 && world_chance(w, 50)) {
        b->arguments = later;
    } else {
        b->policies[0].rules = b->work;
        *add_policy(w, at) = later;
    }
    b->has_work_queue = true;
    b->drops_from = at;
    draw_failures(w);
}

/* The exchange comes from a policy, so the work queue sends its dead jobs back. */
void rules_draw_late_limit(struct world *w, mono_t at)
{
    struct rulebook *b = &w->site->rules;
    w->rabbit.has_policy = w->work->has_policy = true;
    w->rabbit.overflow = world_chance(w, 50) ? DROP_HEAD : REJECT_PUBLISH;
    b->policies[0].rules.exchange = DEAD_EXCHANGE;
    b->late_limit.at = at;
    b->late_limit.max_length = 10 + world_below(w, 50);
    b->late_limit.is_for_all_queues = world_chance(w, 50);
    draw_failures(w);
    b->percent_requeued = 0;
    w->site->may_lag = MONO_NEVER; /* the two runs lose different jobs to the limit */
}

/* Most of these jobs need about as many deliveries as one of the intake's limits allows. */
static unsigned draw_requeues(struct world *w)
{
    const struct rulebook *b = &w->site->rules;
    if (!w->rabbit.is_quorum || world_chance(w, 20))
        return 1 + world_below(w, 3);
    if (world_chance(w, 25))
        return POISON;
    struct rule_set policy = b->policies[world_below(w, b->n_changes + 1)].rules;
    unsigned limit = combine(b->arguments, policy).delivery_limit;
    return (limit > 0 ? limit : DEFAULT_DELIVERY_LIMIT) + 1 - world_below(w, 6);
}

/* A TTL or a delivery limit can end other jobs than on the plain queue, and then the speeds cannot be compared. */
static void draw_conducts(struct world *w)
{
    struct site *site = w->site;
    const struct rulebook *b = &site->rules;
    bool may_differ = b->arguments.ttl > 0 || (b->percent_requeued > 0 && w->rabbit.is_quorum);
    for (unsigned i = 0; i <= b->n_changes; i++)
        may_differ = may_differ || b->policies[i].rules.ttl > 0;
    if (may_differ)
        site->may_lag = MONO_NEVER;
    for (struct conduct *c = site->conducts; c < site->conducts + w->n_tasks; c++) {
        c->is_rejected = world_chance(w, b->percent_rejected);
        c->n_requeues = world_chance(w, b->percent_requeued) ? draw_requeues(w) : 0;
    }
}

static bool has_retries(const struct world *w)
{
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        if (t->n_fails > 0)
            return true;
    return false;
}

/* A delivery limit that a story has set on the model's intake becomes an argument. */
void rules_plan(struct world *w)
{
    struct rulebook *b = &w->site->rules;
    if (w->rabbit.is_quorum && w->rabbit.delivery_limit != DEFAULT_DELIVERY_LIMIT)
        b->arguments.delivery_limit = w->rabbit.delivery_limit;
    if (has_retries(w))
        (world_chance(w, 50) ? &b->arguments : &b->policies[0].rules)->exchange = RETRY_EXCHANGE;
    draw_conducts(w);
    for (unsigned i = 1; i <= b->n_changes; i++)
        world_at(w, b->policies[i].from, (struct action){.run = change_policy});
    if (b->unseen_from != 0)
        world_at(w, b->unseen_from, (struct action){.run = lose_api});
    if (b->late_limit.at != 0)
        world_at(w, b->late_limit.at, (struct action){.run = add_late_limit});
    enforce(w, &w->rabbit);
    if (b->has_work_queue)
        enforce(w, w->work);
}
