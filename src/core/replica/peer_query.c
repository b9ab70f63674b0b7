#include "core/replica/peer_query.h"

#include "base/bytes.h"
#include "base/num.h"

#define CALL_MAGIC   "HBRC"
#define ANSWER_MAGIC "HBRA"

enum { MAGIC_BYTES = 4, VERSION = 1 };
enum {
    BYPASSED = 1,
    PASSING = 2,
    UNORDERED = 4,
    BLIND = 8,
    OBEYED = 16,
    CLOCK = 32,
    GUARDED = 64,
    STRANGE = 128
};

static_assert(REPLICA_MAX_PEERS < UINT8_MAX && 16 * REPLICA_MAX_PEERS + 1024 < PEER_QUERY_MAX_BYTES,
              "a call can address all replicas");

static bool has_addressees(uint64_t order)
{
    return order == PEER_QUERY_PURGES || order == PEER_QUERY_DRAINS;
}

/* ---- writing ---- */

static void put_head(struct writer *w, const char *magic, uint64_t id, uint32_t round)
{
    put_bytes(w, magic, MAGIC_BYTES);
    put_uint(w, VERSION, 1);
    put_uint(w, id, 8);
    put_uint(w, round, 4);
}

/* Each field's array is small enough for its length to fit. */
static void put_string(struct writer *w, const char *s, size_t length_bytes)
{
    put_uint(w, strlen(s), length_bytes);
    put_bytes(w, s, strlen(s));
}

static void put_addressees(struct writer *w, const struct peer_query *c)
{
    put_uint(w, c->n_to, 1);
    for (size_t i = 0; i < c->n_to; i++) {
        put_uint(w, c->to[i].id, 8);
        put_uint(w, c->to[i].deadline, 8);
    }
}

int peer_query_put(struct buf *out, const struct peer_query *c)
{
    struct writer w = {.out = out};
    put_head(&w, CALL_MAGIC, c->caller, c->round);
    put_uint(&w, c->expects, 1);
    put_string(&w, c->queue, 1);
    if (c->order != PEER_QUERY_ONLY_ASKS) {
        put_uint(&w, c->order, 1);
        put_string(&w, c->kind, 1);
    }
    if (has_addressees(c->order))
        put_addressees(&w, c);
    if (c->order == PEER_QUERY_ASKS_SIDECARS)
        put_string(&w, c->work_queue, 1);
    return w.failed;
}

int peer_answer_put(struct buf *out, const struct peer_answer *a)
{
    struct writer w = {.out = out};
    put_head(&w, ANSWER_MAGIC, a->sender, a->round);
    put_uint(&w,
             (a->is_bypassed ? BYPASSED : 0U) | (a->is_passing ? PASSING : 0U) |
                 (a->is_unordered ? UNORDERED : 0U) | (a->is_blind ? BLIND : 0U) |
                 (a->has_obeyed ? OBEYED : 0U) | (a->clock != 0 ? CLOCK : 0U) |
                 (a->is_guarded ? GUARDED : 0U) |
                 (a->kind == PEER_QUERY_KIND_IS_STRANGE ? STRANGE : 0U),
             1);
    put_uint(&w, a->n_peers, 4);
    put_uint(&w, a->n_waiting, 4);
    put_uint(&w, a->n_running, 4);
    put_string(&w, a->instance, 1);
    put_string(&w, a->reports_queue, 1);
    put_string(&w, a->state, 1);
    put_string(&w, a->obstacle, 1);
    put_string(&w, a->reason, 2);
    if (a->has_obeyed)
        put_uint(&w, a->n_of_kind, 4);
    if (a->clock != 0)
        put_uint(&w, a->clock, 8);
    if (a->conflict[0] != '\0' || a->advice[0] != '\0')
        put_string(&w, a->conflict, 2);
    if (a->advice[0] != '\0')
        put_string(&w, a->advice, 2);
    return w.failed;
}

/* ---- reading ---- */

static bool get_head(struct reader *r, const char *magic, uint64_t *id, uint32_t *round)
{
    const unsigned char *start = get_bytes(r, MAGIC_BYTES);
    if (start == NULL || memcmp(start, magic, MAGIC_BYTES) != 0 || get_uint(r, 1) != VERSION)
        return false;
    *id = get_uint(r, 8);
    *round = (uint32_t)get_uint(r, 4);
    return *id != 0;
}

static bool get_string(struct reader *r, size_t length_bytes, char *out, size_t size)
{
    size_t n = get_uint(r, length_bytes);
    const unsigned char *p = get_bytes(r, n);
    if (r->short_ || memchr(p, '\0', n) != NULL)
        return false;
    n = minimum(n, size - 1);
    memcpy(out, p, n);
    out[n] = '\0';
    return true;
}

static bool get_addressees(struct reader *r, struct peer_query *out)
{
    size_t n = get_uint(r, 1);
    if (n > ARRAY_SIZE(out->to))
        return false;
    for (size_t i = 0; i < n; i++) {
        out->to[i].id = get_uint(r, 8);
        out->to[i].deadline = get_uint(r, 8);
    }
    out->n_to = r->short_ ? 0 : n;
    return !r->short_;
}

/* Reads what follows the kind. Returns whether the order is known and has all that it needs. */
static bool get_operands(struct reader *r, uint64_t order, struct peer_query *out)
{
    if (has_addressees(order))
        return get_addressees(r, out);
    if (order == PEER_QUERY_ASKS_SIDECARS)
        return get_string(r, 1, out->work_queue, sizeof out->work_queue);
    return (order == PEER_QUERY_PAUSES || order == PEER_QUERY_RESUMES ||
            order == PEER_QUERY_LOOKS_UP) &&
           out->kind[0] != '\0';
}

bool peer_query_read(struct text bytes, struct peer_query *out)
{
    struct reader r = {.p = (const unsigned char *)bytes.p, .left = bytes.n};
    *out = (struct peer_query){0};
    if (!get_head(&r, CALL_MAGIC, &out->caller, &out->round))
        return false;
    uint64_t expects = get_uint(&r, 1);
    if (expects <= PEER_QUERY_EXPECTS_NO_BYPASS)
        out->expects = (enum peer_query_expectation)expects;
    if (!get_string(&r, 1, out->queue, sizeof out->queue))
        return false;
    uint64_t order = get_uint(&r, 1);
    if (!get_string(&r, 1, out->kind, sizeof out->kind))
        return true;
    if (get_operands(&r, order, out))
        out->order = (enum peer_query_order)order;
    return true;
}

bool peer_answer_read(struct text bytes, struct peer_answer *out)
{
    struct reader r = {.p = (const unsigned char *)bytes.p, .left = bytes.n};
    *out = (struct peer_answer){0};
    if (!get_head(&r, ANSWER_MAGIC, &out->sender, &out->round))
        return false;
    uint64_t flags = get_uint(&r, 1);
    out->is_bypassed = flags & BYPASSED;
    out->is_passing = flags & PASSING;
    out->is_unordered = flags & UNORDERED;
    out->is_blind = flags & BLIND;
    out->has_obeyed = flags & OBEYED;
    out->is_guarded = flags & GUARDED;
    out->kind = flags & STRANGE ? PEER_QUERY_KIND_IS_STRANGE : PEER_QUERY_KIND_MAY_EXIST;
    out->n_peers = (uint32_t)get_uint(&r, 4);
    out->n_waiting = (uint32_t)get_uint(&r, 4);
    out->n_running = (uint32_t)get_uint(&r, 4);
    bool is_whole = get_string(&r, 1, out->instance, sizeof out->instance) &&
                    get_string(&r, 1, out->reports_queue, sizeof out->reports_queue) &&
                    get_string(&r, 1, out->state, sizeof out->state) &&
                    get_string(&r, 1, out->obstacle, sizeof out->obstacle) &&
                    get_string(&r, 2, out->reason, sizeof out->reason);
    out->n_of_kind = out->has_obeyed ? (uint32_t)get_uint(&r, 4) : 0;
    out->clock = flags & CLOCK ? get_uint(&r, 8) : 0;
    if (!is_whole || r.short_)
        return false;
    if (get_string(&r, 2, out->conflict, sizeof out->conflict))
        (void)get_string(&r, 2, out->advice, sizeof out->advice);
    return true;
}

/* ---- addressees ---- */

void peer_query_address(struct peer_query *c, const struct peer_answer *a, mono_t now)
{
    if (a->clock != 0 && c->n_to < ARRAY_SIZE(c->to))
        c->to[c->n_to++] = (struct peer_addressee){
            a->sender, a->clock + (uint64_t)(now - a->heard_at + PEER_QUERY_OBEY_WITHIN)};
}

bool peer_query_binds(const struct peer_query *c, uint64_t id, mono_t now)
{
    for (size_t i = 0; i < c->n_to; i++)
        if (c->to[i].id == id)
            return (uint64_t)now <= c->to[i].deadline;
    return false;
}

/* ---- counting ---- */

void peer_answers_add(struct peer_answers *r, const struct peer_answer *a)
{
    size_t i = 0;
    while (i < r->n_answers && r->answers[i].sender != a->sender)
        i++;
    if (a->round != r->round || i == ARRAY_SIZE(r->answers))
        return;
    r->answers[i] = *a;
    r->n_answers += i == r->n_answers;
}

const struct peer_answer *peer_answers_find(const struct peer_answers *r, uint64_t sender)
{
    for (size_t i = 0; i < r->n_answers; i++)
        if (r->answers[i].sender == sender)
            return &r->answers[i];
    return NULL;
}

uint32_t peer_answers_n_silent(const struct peer_answers *r)
{
    int64_t by_consumers = r->n_consumers, by_peers = 0;
    for (const struct peer_answer *a = r->answers; a < r->answers + r->n_answers; a++) {
        int64_t missed = (int64_t)a->n_peers + 1 - (int64_t)r->n_answers;
        by_consumers -= strcmp(a->reports_queue, r->reports_queue) == 0;
        by_peers = missed > by_peers ? missed : by_peers;
    }
    return (uint32_t)(by_consumers > by_peers ? by_consumers : by_peers);
}

bool peer_answer_meets(const struct peer_answer *a, enum peer_query_expectation expects)
{
    switch (expects) {
    case PEER_QUERY_EXPECTS_BYPASS: return a->is_bypassed && a->is_passing && !a->is_blind;
    case PEER_QUERY_EXPECTS_NO_BYPASS: return !a->is_bypassed;
    case PEER_QUERY_EXPECTS_NOTHING: break;
    }
    return true;
}

bool peer_answers_meets(const struct peer_answers *r, enum peer_query_expectation expects)
{
    for (size_t i = 0; i < r->n_answers; i++)
        if (!peer_answer_meets(&r->answers[i], expects))
            return false;
    return peer_answers_n_silent(r) == 0;
}
