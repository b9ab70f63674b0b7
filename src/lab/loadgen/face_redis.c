/* A list in Redis, as work queues are made of it: LPUSH; BLMOVE to a list of what is under way; LREM. */
#include "lab/loadgen/face.h"
#include "lab/loadgen/worker.h"

#include <hiredis.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char scheme[] = "redis://";

struct face_redis_link {
    redisContext *c;
    const char *queue;
};

static int failed(struct err *e, const redisContext *c)
{
    return err_set(e, ERR_LOST, "Redis: %s", c->errstr);
}

/* Frees the reply. 0, or negative with *e. */
static int check(const redisContext *c, redisReply *r, struct err *e)
{
    if (r == NULL)
        return failed(e, c);
    int code = r->type == REDIS_REPLY_ERROR ? err_set(e, ERR_REFUSED, "Redis: %s", r->str) : 0;
    freeReplyObject(r);
    return code;
}

static int connect_to(struct face_redis_link *l, const struct face_options *o, struct err *e)
{
    char host[128];
    int port;
    if (sscanf(o->uri + sizeof scheme - 1, "%127[^:]:%d", host, &port) != 2)
        return err_set(e, ERR_CONFIG, "%s is not of the form %sHOST:PORT", o->uri, scheme);
    *l = (struct face_redis_link){redisConnect(host, port), o->queue};
    if (l->c == NULL)
        return err_set(e, ERR_NOMEM, "no memory for a connection");
    return l->c->err == 0 ? 0 : failed(e, l->c);
}

/* ---- producers ---- */

static int close_link(void *link, struct err *e)
{
    struct face_redis_link *l = link;
    if (l->c != NULL)
        redisFree(l->c);
    free(l);
    return 0;
}

static void *open_link(const struct face_options *o, const char *producer, struct err *e)
{
    struct face_redis_link *l = calloc(1, sizeof *l);
    if (l == NULL)
        err_set(e, ERR_NOMEM, "no memory for a producer");
    else if (connect_to(l, o, e) < 0) {
        (void)close_link(l, e);
        l = NULL;
    }
    return l;
}

static int push(const struct face_redis_link *l, const char *body, size_t n, struct err *e)
{
    return check(l->c, redisCommand(l->c, "LPUSH %s %b", l->queue, body, n), e);
}

static int send_one(void *link, const struct face_message *m, struct err *e)
{
    return push(link, m->body, strlen(m->body), e);
}

/* ---- workers ---- */

/* A failed job goes behind all others before it leaves the list of what is under way. */
static int serve_one(const struct face_redis_link *l, struct worker *w, struct err *e)
{
    redisReply *job = redisCommand(l->c, "BLMOVE %s %s:working RIGHT LEFT 0", l->queue, l->queue);
    double ms;
    if (job == NULL || job->type != REDIS_REPLY_STRING)
        return check(l->c, job, e) < 0 ? e->code : err_set(e, ERR_PROTOCOL, "Redis: no message");
    int done = worker_handle(w, job->str, job->len, &ms, e);
    if (done == 0)
        done = push(l, job->str, job->len, e);
    if (done >= 0)
        done = check(l->c, redisCommand(l->c, "LREM %s:working 1 %b", l->queue, job->str, job->len),
                     e);
    freeReplyObject(job);
    return done;
}

static int serve(const struct face_options *o, struct worker *w, struct err *e)
{
    struct face_redis_link l = {0};
    int code = connect_to(&l, o, e);
    if (code == 0)
        (void)ledger_ready(w->ledger);
    while (code == 0)
        code = serve_one(&l, w, e);
    return code;
}

const struct face face_redis = {scheme, open_link, send_one, close_link, serve};
