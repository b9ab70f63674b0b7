#include "cli/ops/purge_call.h"

#include "base/num.h"
#include "cli/common/cli.h"

#include <inttypes.h>
#include <stdarg.h>

static void fail(struct purge_call *p, int code, const char *fmt, ...) PRINTF_LIKE(3, 4);

static void fail(struct purge_call *p, int code, const char *fmt, ...)
{
    va_list ap;
    if (p->code != CLI_OK)
        return;
    p->code = code;
    va_start(ap, fmt);
    (void)vsnprintf(p->why, sizeof p->why, fmt, ap);
    va_end(ap);
}

static void fail_at_rabbitmq(struct purge_call *p)
{
    fail(p, p->rabbit.why.code == ERR_REFUSED ? CLI_FAILED : CLI_UNREACHABLE, "%s",
         p->rabbit.why.msg);
}

void purge_call_init(struct purge_call *p, const struct conf *all, const struct conf *own)
{
    bool is_open = rabbit_open(&p->rabbit, own) == 0;
    struct caller *c = p->caller = is_open ? caller_new(&p->rabbit, all) : NULL;
    if (is_open && c == NULL)
        fail(p, CLI_FAILED, "%s", err_name(ERR_NOMEM));
    else if (!is_open || !caller_count(c) || !caller_call(c, ROLL_EXPECTS_NOTHING))
        fail_at_rabbitmq(p);
    else if (c->problem[0] != '\0')
        fail(p, CLI_UNREACHABLE, "%s", c->problem);
    else if (roll_n_silent(&c->roll) > 0)
        fail(p, CLI_UNREACHABLE,
             "%" PRIu32
             " of the queue's daemons did not answer; they are frozen or older than this "
             "command. See their logs, and run the command again",
             roll_n_silent(&c->roll));
}

void purge_call_fini(struct purge_call *p)
{
    caller_free(p->caller);
    p->caller = NULL;
    rabbit_close(&p->rabbit);
}

static bool has_obeyed(struct purge_call *p, const struct roll_answer *a)
{
    if (a == NULL || !a->has_obeyed) {
        if (a != NULL && a->is_guarded)
            fail(p, CLI_FAILED,
                 "'%s' has admin.token_file or another RabbitMQ user; use that user, or --connect "
                 "and --token-file",
                 a->instance);
        return false;
    }
    p->n_dropped += a->n_of_kind;
    return true;
}

void purge_call_order(struct purge_call *p)
{
    struct caller *c = p->caller;
    size_t n_known = c != NULL ? c->roll.n_answers : 0, n_obeyed = 0;
    if (n_known == 0)
        return;
    if (!caller_order(c, ROLL_PURGES, 0))
        fail_at_rabbitmq(p);
    for (size_t i = 0; i < c->call.n_to; i++)
        n_obeyed += has_obeyed(p, roll_find(&c->roll, c->call.to[i].id));
    if (n_obeyed < n_known)
        fail(p, CLI_UNREACHABLE,
             "%zu of the queue's daemons did not confirm the purge in time; run the command again",
             n_known - n_obeyed);
    p->n_obeyed = maximum(n_obeyed, p->n_obeyed);
}
