#include "sidecar/stray_search.h"

#include "check/check_facts.h"

#include <event2/http.h>
#include <stdio.h>
#include <stdlib.h>

#define SHORTEST_PAUSE (5 * MONO_S) /* the API's statistics are no fresher */
#define LONGEST_PAUSE  (60 * MONO_S)

static void end_call(struct stray_search *s)
{
    management_call_free(s->call);
    s->call = NULL;
}

static bool ask(struct stray_search *s, struct management_path question,
                void (*done)(void *ctx, const struct management_answer *a))
{
    return management_ask(s->management, &question, done, s, &s->call) == 0;
}

/* Without the tag monitoring, the API shows a user only its own connections. The stray then has no name. */
static void on_connection(void *ctx, const struct management_answer *a)
{
    struct stray_search *s = ctx;
    stray_take_name(&s->found, a->body);
    stray_print(&s->found, s->words);
    end_call(s);
}

static bool ask_for_name(struct stray_search *s)
{
    char path[3 * sizeof s->found.id + 16], *id = evhttp_encode_uri(s->found.id);
    if (id == NULL)
        return false;
    snprintf(path, sizeof path, "connections/%s", id);
    free(id);
    return ask(s, (struct management_path){path, NULL, ""}, on_connection);
}

static void on_work_queue(void *ctx, const struct management_answer *a)
{
    struct stray_search *s = ctx;
    bool is_answered = a->body != NULL;
    s->found = stray_find(s->intake, a->body);
    json_decref(s->intake);
    s->intake = NULL;
    end_call(s);
    if (is_answered && (s->found.id[0] == '\0' || !ask_for_name(s)))
        stray_print(&s->found, s->words);
}

static void on_intake(void *ctx, const struct management_answer *a)
{
    struct stray_search *s = ctx;
    json_t *answer = a->body;
    end_call(s);
    if (answer != NULL && ask(s, QUESTION_QUEUE(s->conf->work.queue), on_work_queue))
        s->intake = json_incref(answer);
}

void stray_search_tick(struct stray_search *s, struct management *m, const struct conf *conf,
                       uint32_t n_workers, mono_t now)
{
    if (n_workers != s->n_workers)
        s->pause = 0;
    s->n_workers = n_workers;
    mono_t pause = mono_max(s->pause, SHORTEST_PAUSE);
    if (s->call != NULL || (s->began_at != 0 && now - s->began_at < pause))
        return;
    s->management = m;
    s->conf = conf;
    s->began_at = now;
    s->pause = s->pause == 0 ? SHORTEST_PAUSE : mono_min(2 * s->pause, LONGEST_PAUSE);
    (void)ask(s, QUESTION_QUEUE(conf->intake.queue),
              on_intake); /* or the next search tries again */
}

void stray_search_reset(struct stray_search *s)
{
    end_call(s);
    json_decref(s->intake);
    *s = (struct stray_search){.call = NULL};
}
