#include "io/amqp/topology.h"

#include "base/buf.h"
#include "base/err.h"
#include "base/mono.h"
#include "io/amqp/channel.h"
#include "io/amqp/declare.h"
#include "io/amqp/life.h"
#include "io/amqp/shape.h"
#include "io/os/timer.h"

#include <event2/event.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* What is being asked about the current object. A refused question costs its channel, so each may
 * need a new one. */
enum step {
    BEGIN,   /* nothing has been asked */
    EXISTS,  /* passive */
    CREATE,  /* it was missing */
    COMPARE, /* it was there: declared as configured, to hear of differences */
    BIND,
    ACCESS, /* a probe for permissions */
};

struct topology {
    struct life life;
    struct link *link;
    struct topology_job job;
    size_t at; /* object */
    enum step step;
    enum topology_result result; /* so far */
    struct channel *ch;
    struct event *deadline;
    struct event *kick;                   /* goes on from the loop, at the start and after a wait */
    struct shape shape;                   /* of the current object */
    enum queue_probe probe;               /* sent with the next comparison of the current queue */
    enum topology_queue_type type;        /* of the current queue, as far as it is known */
    enum topology_queue_type first_type;  /* of the first object */
    uint32_t n_ready;                     /* of the current queue */
    bool missing, away, exclusive, whole; /* the current object */
    bool is_guessed; /* `shape` comes from a guess, and not from RabbitMQ's answers */
    bool is_unasked; /* it is being declared without the passive question */
    bool unreadable; /* RabbitMQ has named a difference that could not be taken over */
    struct buf problems, warnings, notes, unmet;
    bool first_is_absent; /* the first object is missing or away */
    bool previous_is_missing;
    bool has_failed_heir; /* an object that serves the heir is missing */
    bool postponed;
    unsigned n_refused; /* attempts to create the current queue with a dead-letter exchange */
    bool no_memory, done;
};

/* Off the link and the loop, at once; the memory may have to wait for the stack. */
static void shut(struct topology *t)
{
    channel_free(t->ch);
    t->ch = NULL;
    timer_free(t->deadline);
    timer_free(t->kick);
    t->deadline = t->kick = NULL;
}

static void release(struct topology *t)
{
    buf_fini(&t->problems);
    buf_fini(&t->warnings);
    buf_fini(&t->notes);
    buf_fini(&t->unmet);
    free(t);
}

static void leave(struct topology *t)
{
    if (life_leave(&t->life))
        release(t);
}

void topology_free(struct topology *t)
{
    if (t == NULL)
        return;
    shut(t);
    if (life_end(&t->life))
        release(t);
}

static const struct topology_object *current(const struct topology *t)
{
    return &t->job.objects[t->at];
}

static const char *kind_name(const struct topology_object *o)
{
    switch (o->kind) {
    case TOPOLOGY_QUEUE: return "queue";
    case TOPOLOGY_EXCHANGE: return "exchange";
    case TOPOLOGY_EXCHANGE_ACCESS: return "access to exchange";
    case TOPOLOGY_QUEUE_ACCESS:
    case TOPOLOGY_BINDING: break;
    }
    return "binding of queue";
}

/* The result. */

static const char *lines_of(const struct buf *b)
{
    return b->p != NULL ? b->p : "";
}

static void finish(struct topology *t, enum topology_result result)
{
    if (t->done)
        return;
    t->done = true;
    evtimer_del(t->deadline);
    evtimer_del(t->kick);
    channel_free(t->ch);
    t->ch = NULL;
    struct topology_report report = {
        .result = t->no_memory ? TOPOLOGY_LOST : result,
        .problems = lines_of(&t->problems),
        .warnings = lines_of(&t->warnings),
        .notes = lines_of(&t->notes),
        .unmet = lines_of(&t->unmet),
        .postponed = t->postponed,
    };
    t->job.done(t->job.ctx, &report);
}

static void line(struct topology *t, struct buf *to, const char *what)
{
    const struct topology_object *o = current(t);
    if (buf_printf(to, "%s '%s' %s\n", kind_name(o), o->name, what) < 0)
        t->no_memory = true;
}

static void problem(struct topology *t, const char *what)
{
    if (current(t)->serves_heir) {
        line(t, &t->notes, what);
        t->missing = t->has_failed_heir = true;
        return;
    }
    if (current(t)->optional) {
        line(t, &t->unmet, what);
        return;
    }
    t->result = TOPOLOGY_PROBLEMS;
    line(t, &t->problems, what);
}

/* The kind of exchange is the user's business: no configuration of ours can differ from it. */
static bool is_users_exchange(const struct topology_object *o)
{
    return o->kind == TOPOLOGY_EXCHANGE && o->type == NULL;
}

static bool is_users_own(const struct topology_object *o)
{
    return is_users_exchange(o) || (o->kind == TOPOLOGY_QUEUE && o->any_arguments);
}

static bool has_arg(const struct topology_object *o, struct text name)
{
    for (size_t i = 0; i < o->n_args; i++)
        if (text_is(name, o->args[i].name))
            return true;
    return false;
}

static bool is_configured(const struct topology_object *o, struct text arg)
{
    return !is_users_own(o) && (has_arg(o, arg) || arg.n < 2 || memcmp(arg.p, "x-", 2) != 0);
}

/* Whose queue it is nobody can know, so whoever reads this decides. */
static void add_remedy(const struct topology *t, char *said, size_t size)
{
    const char *option = current(t)->option;
    size_t n = strlen(said);
    if (option != NULL && t->n_ready == 0)
        snprintf(said + n, size - n, "; it is empty: delete it, or set another name in %s", option);
    else if (option != NULL)
        snprintf(said + n, size - n,
                 "; delete it when its %" PRIu32 " messages are done, or set another name in %s",
                 t->n_ready, option);
}

static void report_difference(struct topology *t, const char *words)
{
    struct difference d;
    char said[512];
    if (!difference_read(words, &d))
        snprintf(said, sizeof said, "differs from the configuration: %s", words);
    else
        snprintf(said, sizeof said, "exists with %.*s %.*s, configured %.*s", (int)d.arg.n, d.arg.p,
                 (int)d.exists.n, d.exists.p, (int)d.received.n, d.received.p);
    add_remedy(t, said, sizeof said);
    problem(t, said);
}

/* The one thing about a user's own exchange that matters. True: nothing else will. */
static bool report_alternate(struct topology *t, const struct difference *d)
{
    char said[512];
    if (!text_is(d->arg, "alternate-exchange"))
        return false;
    (void)shape_take(&t->shape, d);
    snprintf(said, sizeof said,
             "has the alternate exchange '%.*s', so unroutable jobs count as delivered",
             (int)d->exists.n, d->exists.p);
    line(t, &t->warnings, said);
    return true;
}

/* The highest priority that a queue of ours is configured with; 0 when it needs none. */
static int64_t highest_priority(const struct topology_object *o)
{
    for (size_t i = 0; i < o->n_args && !is_users_own(o); i++)
        if (strcmp(o->args[i].name, "x-max-priority") == 0)
            return o->args[i].number;
    return 0;
}

/* A probe has been answered. True: go on comparing. */
static bool judge_type(struct topology *t)
{
    if (t->type == TOPOLOGY_STREAM) {
        problem(
            t, "is a stream, where an ack means nothing and a restart skips messages; use a queue");
        return false;
    }
    const char *lack =
        queue_quorum_priorities(link_server_version(t->link), highest_priority(current(t)));
    if (t->type == TOPOLOGY_QUORUM && lack != NULL)
        line(t, &t->warnings, lack);
    return true;
}

/* Whether a refusal shows that the guess was wrong. The answer to a probe does not. */
static bool refutes_guess(const struct topology *t, const char *words)
{
    struct difference d;
    return t->is_guessed && (t->probe != QUEUE_PROBE_TYPE || !difference_read(words, &d) ||
                             !text_is(d.arg, "x-queue-type") || !text_is(d.exists, "none"));
}

/* The exchange that serves the current heir, if this refusal may mean it but cannot spell it. RabbitMQ cuts a long name short,
 * and does not escape a quote. `d` is NULL if the refusal is cut. */
static const char *misspelled_exchange(const struct topology *t, const char *words,
                                       const struct difference *d)
{
    if (current(t)->inherit == NULL ||
        strstr(words, "arg '" SHAPE_DEAD_LETTER_EXCHANGE "'") == NULL)
        return NULL;
    for (const struct topology_object *o = t->job.objects; o < current(t); o++)
        if (o->serves_heir && o->kind == TOPOLOGY_EXCHANGE &&
            (d == NULL || (strchr(o->name, '\'') != NULL &&
                           text_equal(d->exists, (struct text){o->name, strcspn(o->name, "'")}))))
            return o->name;
    return NULL;
}

/* 406 to a declaration as configured, or as it has turned out to be so far. True: ask again. */
static bool take_difference(struct topology *t, const char *words)
{
    const struct topology_object *o = current(t);
    struct difference d;
    bool known = difference_read(words, &d);
    const char *guess = misspelled_exchange(t, words, known ? &d : NULL);
    if (guess != NULL && !shape_remove(&t->shape, SHAPE_DEAD_LETTER_EXCHANGE)) {
        shape_add(&t->shape, SHAPE_DEAD_LETTER_EXCHANGE, guess, 0);
        return true;
    }
    known = known && guess == NULL; /* the guess was wrong */
    if (known && report_alternate(t, &d))
        return false;
    if (known && queue_probe_take(&t->probe, &d, &t->shape, &t->type))
        return judge_type(t);
    if (known && !is_configured(o, d.arg) && shape_take(&t->shape, &d))
        return true;
    /* A probe is refused as invalid if the queue has just been deleted. */
    t->unreadable = strstr(words, " - invalid arg '") == NULL;
    bool is_allowed = o->inherit != NULL && !(known && is_configured(o, d.arg));
    if (!is_users_own(o) && !is_allowed)
        report_difference(t, words);
    return false;
}

/* Questions. */

static void ask(struct topology *t);

/* A queue that is away will come back with the rules that it had. */
static void note_facts(const struct topology *t, struct queue_facts *facts)
{
    if (!t->away) {
        *facts = queue_facts_of(t->type, &t->shape);
        facts->unreadable = t->unreadable;
    }
    facts->missing = t->missing;
    facts->away = t->away;
    facts->exclusive = t->exclusive;
    facts->arguments_known = facts->arguments_known || t->whole;
}

static void next_object(struct topology *t)
{
    if (t->job.found != NULL) {
        t->job.found[t->at].shape = t->shape;
        t->job.found[t->at].type = t->type;
    }
    if (t->job.facts != NULL)
        note_facts(t, &t->job.facts[t->at]);
    if (t->job.complete != NULL)
        t->job.complete(t->job.ctx, t->at, t->whole ? &t->shape : NULL);
    if (t->at == 0) {
        t->first_type = t->type;
        t->first_is_absent = t->missing || t->away;
    }
    t->previous_is_missing = t->missing;
    t->missing = t->away = t->exclusive = t->whole = t->unreadable = false;
    t->n_refused = 0;
    t->at++;
    shape_init(&t->shape);
    t->probe = QUEUE_PROBE_NONE;
    t->type = TOPOLOGY_UNKNOWN;
    t->is_guessed = t->is_unasked = false;
    t->step = BEGIN;
    ask(t);
}

/* The type that the object's arguments demand of a queue that exists, or NULL. */
static const char *configured_type(const struct topology_object *o)
{
    for (size_t i = 0; i < o->n_args && !is_users_own(o); i++)
        if (strcmp(o->args[i].name, "x-queue-type") == 0)
            return o->args[i].text;
    return NULL;
}

/* The object exists: it is declared again to learn how it differs, and a queue's type. */
static void start_comparing(struct topology *t)
{
    const struct topology_object *o = current(t);
    t->step = COMPARE;
    t->is_guessed = false;
    t->type = TOPOLOGY_UNKNOWN;
    shape_init(&t->shape);
    if (o->kind == TOPOLOGY_QUEUE && configured_type(o) == NULL)
        t->probe = QUEUE_PROBE_TYPE;
    ask(t);
}

/* This is the last of the declarations that would lead to the guessed shape, with the same probes. */
static void compare_with(struct topology *t, const struct topology_guess *guess)
{
    const struct shape_extra *named = shape_find(&guess->shape, "x-queue-type");
    bool is_quorum = named != NULL &&
                     queue_type_named(text_of(shape_text(&guess->shape, named))) == TOPOLOGY_QUORUM;
    t->step = COMPARE;
    t->is_guessed = true;
    t->shape = guess->shape;
    t->type = is_quorum ? TOPOLOGY_QUORUM : TOPOLOGY_UNKNOWN;
    t->probe = is_quorum           ? QUEUE_PROBE_NONE
               : guess->is_untyped ? QUEUE_PROBE_UNTYPED
                                   : QUEUE_PROBE_TYPE;
    if (t->probe == QUEUE_PROBE_TYPE)
        shape_remove(&t->shape, "x-queue-type");
    ask(t);
}

static enum topology_hint hint_of(const struct topology *t, struct topology_guess *guess)
{
    return t->job.hint != NULL && current(t)->kind == TOPOLOGY_QUEUE
               ? t->job.hint(t->job.ctx, t->at, guess)
               : TOPOLOGY_NO_HINT;
}

/* A queue that has just been created is as it was declared. Configured arguments need no guess. */
static void on_exists(struct topology *t)
{
    const struct topology_object *o = current(t);
    struct topology_guess guess = {.shape = t->shape};
    bool takes_guess = o->kind == TOPOLOGY_QUEUE && (o->n_args == 0 || is_users_own(o));
    bool is_new = t->step == CREATE && o->n_args == 0;
    if (takes_guess && (is_new || hint_of(t, &guess) == TOPOLOGY_GUESSED))
        compare_with(t, &guess);
    else
        start_comparing(t);
}

/* RabbitMQ has accepted the declaration. Only a classic queue accepts a probe. */
static void finish_object(struct topology *t)
{
    const char *configured = configured_type(current(t));
    if (t->probe != QUEUE_PROBE_NONE)
        t->type = TOPOLOGY_CLASSIC;
    else if (configured != NULL)
        t->type = queue_type_named(text_of(configured));
    t->whole = true;
    if (t->job.found != NULL)
        t->job.found[t->at].exists = t->job.found[t->at].whole = true;
    next_object(t);
}

/* RabbitMQ confirms what it then throws away, the highest priorities first. (A policy does the same,
 * and cannot be seen from here.) */
static void warn_of_drops(struct topology *t)
{
    static const char *const bounds[] = {"x-max-length", "x-max-length-bytes"};
    static const char reject[] = "reject-publish";
    const struct shape_extra *overflow = shape_find(&t->shape, "x-overflow");
    if (is_users_own(current(t)) ||
        queue_rejects_when_full(t->type, overflow != NULL ? shape_text(&t->shape, overflow) : NULL))
        return;
    for (size_t i = 0; i < ARRAY_SIZE(bounds); i++) {
        char said[120];
        snprintf(said, sizeof said,
                 "has %s without x-overflow %s: messages are lost when it is full", bounds[i],
                 reject);
        if (shape_find(&t->shape, bounds[i]) != NULL)
            line(t, &t->warnings, said);
    }
}

static void warn_of_negative_limit(struct topology *t)
{
    struct queue_facts facts = queue_facts_of(t->type, &t->shape);
    struct server_version v = link_server_version(t->link);
    struct delivery_limit limit = queue_delivery_limit(&facts, v);
    if (limit.is_negative && limit.kind == DELIVERY_LIMIT_EXPLICIT && server_version_is_known(v))
        line(t, &t->warnings,
             "has a negative x-delivery-limit, which before RabbitMQ 4.0 drops a message at its "
             "first return; declare the queue without that argument");
}

static void answered(void *ctx, const amqp_method_t *reply)
{
    struct topology *t = ctx;
    life_enter(&t->life);
    bool queue = current(t)->kind == TOPOLOGY_QUEUE;
    if (queue)
        t->n_ready = ((const amqp_queue_declare_ok_t *)reply->decoded)->message_count;
    t->is_unasked = false;
    if (t->step == CREATE)
        line(t, &t->notes, "was created");
    if (t->step == EXISTS || (t->step == CREATE && queue && !t->job.expects_missing)) {
        on_exists(t);
    } else {
        warn_of_drops(t);
        warn_of_negative_limit(t);
        finish_object(t);
    }
    leave(t);
}

/* The object is missing. A new queue gets its type as an argument. */
static void prepare_creation(struct topology *t)
{
    const struct topology_object *o = current(t);
    t->step = CREATE;
    if (o->inherit != NULL)
        o->inherit(o->inherit_ctx, link_server_version(t->link), t->n_refused, &t->shape);
    else if (o->creation == TOPOLOGY_AS_FIRST)
        queue_shape_like(&t->shape, t->first_type, link_server_version(t->link));
    else if (o->creation == TOPOLOGY_AS_CLASSIC || has_arg(o, text_of("x-max-priority")))
        shape_add(&t->shape, "x-queue-type", "classic", 0);
    if (o->drops_dead_letters && t->n_refused == 0)
        shape_add(&t->shape, SHAPE_DEAD_LETTER_EXCHANGE, o->name, 0);
}

static void create(struct topology *t)
{
    evtimer_del(t->deadline);
    if (current(t)->inherit == NULL || t->job.before_heir == NULL ||
        !t->job.before_heir(t->job.ctx, t->at, &t->shape))
        ask(t);
}

void topology_resume(struct topology *t)
{
    timer_soon(t->kick);
}

static void on_missing(struct topology *t)
{
    const struct topology_object *o = current(t);
    bool must_wait = o->inherit != NULL && t->first_is_absent;
    bool may_create = t->job.mode == TOPOLOGY_DECLARE && !o->must_exist && !o->on_demand;
    if (may_create && !must_wait) {
        prepare_creation(t);
        create(t);
        return;
    }
    t->missing = true;
    if (may_create)
        t->postponed = true;
    else if (!o->may_be_missing && !o->on_demand)
        problem(t, TOPOLOGY_MISSING);
    next_object(t);
}

/* A dead-letter exchange needs permissions that the user may lack. Returns true if the queue
 * can be tried with other arguments. */
static bool give_up_dead_letters(struct topology *t)
{
    if (shape_find(&t->shape, SHAPE_DEAD_LETTER_EXCHANGE) == NULL)
        return false;
    t->n_refused++;
    shape_init(&t->shape);
    prepare_creation(t);
    return true;
}

static void tell_away(struct topology *t, const char *said)
{
    t->away = true;
    if (current(t)->serves_heir) /* it involves the first object, which has just gone away */
        t->first_is_absent = true;
    else if (current(t)->optional) /* its queue has been reported already */
        return;
    if (t->result == TOPOLOGY_OK)
        t->result = TOPOLOGY_AWAY;
    if (t->job.found != NULL)
        t->job.found[t->at].away = true;
    line(t, &t->problems, said);
}

/* The broker refused the question about the current object and closed the channel over it. */
static void on_refused(struct topology *t, const struct loss *why)
{
    const struct topology_object *o = current(t);
    char said[400];
    snprintf(said, sizeof said, "was refused: %s (%u)", why->text, why->code);
    if (t->job.found != NULL && why->code != 404 && (why->code == 406 || !t->is_unasked))
        t->job.found[t->at].exists = true;
    if (t->is_guessed && why->code != 406) { /* nothing has confirmed it */
        shape_init(&t->shape);
        t->type = TOPOLOGY_UNKNOWN;
    }
    if (loss_says_away(why) || (t->step == BIND && why->code == 404 && o->serves_heir)) {
        tell_away(t, said);
    } else if (t->step == EXISTS && why->code == 404) {
        on_missing(t);
        return;
    } else if (t->step == CREATE && why->code == 403 && give_up_dead_letters(t)) {
        create(t);
        return;
    } else if (t->step == CREATE && why->code == 406 && t->job.expects_missing) {
        line(t, &t->notes, "exists already");
    } else if (t->is_unasked && (why->code == 403 || t->step == CREATE)) {
        t->is_unasked = false;
        t->n_refused = 0;
        t->step = EXISTS;
        shape_init(&t->shape);
        ask(t);
        return;
    } else if (t->step == COMPARE && why->code == 406 && refutes_guess(t, why->text)) {
        start_comparing(t);
        return;
    } else if (t->step == EXISTS && why->code == 403 && !o->optional) {
        line(t, &t->notes,
             "is assumed to exist: this RabbitMQ shows it only to a user with a permission on it "
             "(4.2.6 and 4.3.0: configure)");
    } else if (t->step == COMPARE && why->code == 406) {
        if (take_difference(t, why->text)) {
            ask(t);
            return;
        }
    } else if ((t->step == COMPARE && is_users_own(o)) || (t->step == ACCESS && why->code == 404)) {
        /* The user's object exists, and more was only asked to warn; or a probe got past the
         * permission checks, which come first. */
    } else if (t->step == COMPARE && why->code == 403) {
        line(t, &t->notes,
             "exists; its arguments cannot be compared without the right to configure it");
    } else if (why->code == 405 && (t->step == COMPARE || is_users_own(o))) {
        t->exclusive = true;
        line(t, &t->notes, "exists, and is exclusive to another connection");
    } else {
        problem(t, said);
    }
    next_object(t);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct topology *t = ctx;
    life_enter(&t->life);
    channel_free(t->ch);
    t->ch = NULL;
    if (why->kind == LOSS_CHANNEL)
        on_refused(t, why);
    else
        finish(t, TOPOLOGY_LOST);
    leave(t);
}

static int open_channel(struct topology *t)
{
    struct conn *conn = link_conn(t->link);
    if (t->ch != NULL)
        return 0;
    struct channel_options options = {.on_closed = on_closed, .ctx = t};
    return conn != NULL ? channel_new(conn, &options, &t->ch) : ERR_LOST;
}

static int ask_current(struct topology *t)
{
    const struct topology_object *o = current(t);
    int r = open_channel(t);
    if (r < 0)
        return r;
    timer_in(t->deadline, CHANNEL_ANSWER_FOR);
    if (o->kind == TOPOLOGY_BINDING)
        t->step = BIND;
    if (o->kind == TOPOLOGY_EXCHANGE_ACCESS || o->kind == TOPOLOGY_QUEUE_ACCESS)
        t->step = ACCESS;
    struct declaration d = {
        .object = o,
        .n_args = is_users_own(o) && t->step != CREATE ? 0 : o->n_args,
        .shape = &t->shape,
        .probe = t->probe,
        .must_not_create = t->step == COMPARE && o->kind == TOPOLOGY_QUEUE,
        .passive = t->step == EXISTS,
    };
    return declare_object(t->ch, &d, answered);
}

static bool is_skipped(const struct topology *t)
{
    const struct topology_object *o = current(t);
    /* The default exchange is always there and may not be declared; bindings cannot be asked for. */
    return (o->kind == TOPOLOGY_EXCHANGE && o->name[0] == '\0') ||
           (o->kind == TOPOLOGY_BINDING && t->job.mode == TOPOLOGY_CHECK) ||
           (o->kind == TOPOLOGY_BINDING && o->on_demand && t->previous_is_missing) ||
           (o->is_unwanted != NULL && o->is_unwanted(o->inherit_ctx)) ||
           (o->serves_heir && (t->first_is_absent || t->has_failed_heir)) ||
           (o->optional && (t->unmet.n > 0 || t->postponed));
}

/* Chooses the first question. Returns false if the object is known to be missing. */
static bool begin(struct topology *t)
{
    const struct topology_object *o = current(t);
    struct topology_guess unused;
    t->step = EXISTS;
    if (o->kind == TOPOLOGY_QUEUE && t->job.expects_missing) {
        prepare_creation(t);
    } else if (o->is_declared_first && t->job.mode == TOPOLOGY_DECLARE) {
        t->step = COMPARE;
        t->is_unasked = true;
    } else if (hint_of(t, &unused) == TOPOLOGY_KNOWN_MISSING) {
        t->is_unasked = true;
        return false;
    }
    return true;
}

static void ask(struct topology *t)
{
    while (t->at < t->job.n_objects && is_skipped(t))
        t->at++;
    if (t->at == t->job.n_objects)
        finish(t, t->result);
    else if (t->step == BEGIN && !begin(t))
        on_missing(t);
    else if (ask_current(t) < 0)
        finish(t, TOPOLOGY_LOST);
}

/* RabbitMQ 3.11 to 4.3 keep the record of a durable classic queue whose node has crashed, and look for its process for a minute
 * before they answer (rabbit_amqqueue:with). RabbitMQ 3.10 answers at once when it knows that the node is down. An open channel
 * tells such a wait from a broker that is gone. */
static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
    struct topology *t = arg;
    life_enter(&t->life);
    if (channel_is_open(t->ch) && current(t)->kind != TOPOLOGY_EXCHANGE) {
        channel_free(t->ch);
        t->ch = NULL;
        tell_away(t, "does not answer: its node or its process may be down");
        next_object(t);
    } else {
        finish(t, TOPOLOGY_LOST);
    }
    leave(t);
}

static void on_kick(evutil_socket_t fd, short what, void *arg)
{
    struct topology *t = arg;
    life_enter(&t->life);
    if (t->job.mode == TOPOLOGY_OFF)
        finish(t, TOPOLOGY_OK);
    else
        ask(t);
    leave(t);
}

int topology_run(struct link *l, const struct topology_job *job, struct topology **out)
{
    struct topology *t = calloc(1, sizeof *t);
    if (t == NULL)
        return ERR_NOMEM;
    t->link = l;
    t->job = *job;
    t->first_type = job->first_type;
    shape_init(&t->shape);
    for (size_t i = 0; job->found != NULL && i < job->n_objects; i++)
        job->found[i] = (struct topology_found){0};
    t->deadline = timer_new(link_base(l), on_deadline, t);
    t->kick = timer_new(link_base(l), on_kick, t);
    if (t->deadline == NULL || t->kick == NULL) {
        topology_free(t);
        return ERR_NOMEM;
    }
    timer_soon(t->kick);
    *out = t;
    return 0;
}
