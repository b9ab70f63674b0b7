#include "cli/ops/check_hold.h"

#include "cli/common/cli.h"
#include "cli/ops/caller.h"
#include "cli/ops/marker.h"
#include "io/http/json.h"

#include <inttypes.h>
#include <string.h>

void hold_report_init(struct hold_report *h, const struct conf *daemon_conf)
{
    *h = (struct hold_report){daemon_conf, json_array(), json_array(), ""};
}

void hold_report_fini(struct hold_report *h)
{
    json_decref(h->states);
    json_decref(h->warnings);
}

static void append(json_t *to, json_t *entry, const struct conf *c)
{
    if (c->is_listed) {
        (void)json_object_set_new(entry, "vhost", text_json(c->vhost));
        (void)json_object_set_new(entry, "queue", text_json(c->intake.queue));
    }
    (void)json_array_append_new(to, entry);
}

static void warn(struct hold_report *h, const struct conf *c, const char *what, const char *fix)
{
    char where[600];
    (void)snprintf(where, sizeof where, c->is_listed ? "queue '%s' in vhost '%s'" : "queue '%s'",
                   c->intake.queue, c->vhost);
    append(h->warnings,
           json_pack("{s:o, s:o, s:o}", "where", text_json(where), "what", text_json(what), "fix",
                     text_json(fix)),
           c);
}

/* A reason has the form "PROBLEM; FIX". */
static void add_answer(struct hold_report *h, const struct conf *c, const struct roll_answer *a)
{
    char what[1024];
    const char *rest = strstr(a->reason, "; ");
    append(h->states,
           json_pack("{s:o, s:o, s:o, s:o}", "instance", text_json(a->instance), "state",
                     text_json(a->state), "obstacle", text_json(a->obstacle), "reason",
                     text_json(a->reason)),
           c);
    if (!a->is_unordered)
        return;
    (void)snprintf(what, sizeof what, "the daemon '%s' does not order its jobs (%s): %.*s",
                   a->instance, a->obstacle,
                   (int)(rest != NULL ? (size_t)(rest - a->reason) : strlen(a->reason)), a->reason);
    warn(h, c, what, rest != NULL ? rest + 2 : "");
}

/* A bypass that was forgotten would surprise whoever starts the daemon. */
static void add_marker(struct hold_report *h, struct rabbit *r)
{
    bool has_any, is_set;
    if (marker_read(r, NULL, &has_any) && has_any &&
        marker_read(r, r->conf->intake.queue, &is_set) && is_set)
        warn(h, r->conf, "a bypass is recorded for it", "run 'harbinger bypass QUEUE --off'");
}

/* After one silence no other queue is asked about, since each would wait as long. */
static void call(struct hold_report *h, struct caller *c)
{
    if (h->unknown[0] != '\0' || !caller_count(c) || c->roll.n_consumers == 0 ||
        !caller_call(c, ROLL_EXPECTS_NOTHING))
        return;
    uint32_t n_silent = roll_n_silent(&c->roll);
    if (c->problem[0] != '\0')
        (void)snprintf(h->unknown, sizeof h->unknown, "%s", c->problem);
    else if (n_silent > 0)
        (void)snprintf(h->unknown, sizeof h->unknown,
                       "no answer from %" PRIu32 " of the daemons of '%s'", n_silent,
                       c->rabbit->conf->intake.queue);
}

void hold_report_add(struct hold_report *h, struct rabbit *r)
{
    if (r->conf->backend != CONF_BACKEND_HARBINGER)
        return;
    struct caller *c = caller_new(r, h->daemon_conf);
    if (c == NULL)
        return;
    call(h, c);
    for (size_t i = 0; i < c->roll.n_answers; i++)
        add_answer(h, r->conf, &c->roll.answers[i]);
    if (c->roll.n_answers == 0 && !link_is_blocked(r->link))
        add_marker(h, r);
    caller_free(c);
}

static void print_member(const char *before, const json_t *state, const char *member)
{
    const char *text = json_string_value(json_object_get(state, member));
    if (text == NULL || text[0] == '\0')
        return;
    fputs(before, stdout);
    cli_print_text(text, strlen(text), SIZE_MAX);
}

void hold_report_print(const struct hold_report *h)
{
    for (size_t i = 0; i < json_array_size(h->states); i++) {
        const json_t *state = json_array_get(h->states, i);
        print_member("state: ", state, "state");
        print_member(", queue ", state, "queue");
        print_member(", daemon ", state, "instance");
        print_member(", obstacle ", state, "obstacle");
        puts("");
    }
    if (h->unknown[0] != '\0') {
        fputs("state: unknown, see 'harbinger top': ", stdout);
        cli_print_text(h->unknown, strlen(h->unknown), SIZE_MAX);
        puts("");
    }
}
