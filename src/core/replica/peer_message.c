#include "core/replica/peer_message.h"

#include "base/bytes.h"

static const char MAGIC[4] = {'H', 'B', 'R', 'P'};

enum record {
    RECORD_QUEUE = 1,
    RECORD_SAMPLE,
    RECORD_SUMMARY,
    RECORD_DEMAND,
    RECORD_FIELDS,
    RECORD_SIDECAR,
    RECORD_WORKER
};
enum {
    RESTORING = 1,
    BLOCKS_SORT = 4,
    KNOWS_BACKLOG = 8,
    HAS_MET_OLD_JOB = 64,
    PHASE_SHIFT = 4,
    PHASE_MASK = 3
};
enum { RECORD_HEAD_BYTES = 5 };
enum { LEAVING = 1 };
enum { ASKS = 1, GONE = 2, HAS_REPORTS = 4, CAPPED = 8, HEARS_ALL = 16 };
enum { INSISTS = 1, GOING = 2, HAS_RETURNS = 4 };
enum { PEER_STATE_BYTES = 6 };
enum { TIMED_OUT = 1, REPORTED = 2, PREDICTED = 4 };

#define LARGEST_REAL 1e15 /* sums and products of such numbers stay finite */

/* ---- writing ---- */

static void put_text(struct writer *w, struct text t, size_t length_bytes)
{
    if ((uint64_t)t.n >> (8 * length_bytes) != 0 && w->failed == 0)
        w->failed = ERR_INVALID;
    put_uint(w, t.n, length_bytes);
    if (t.n > 0)
        put_bytes(w, t.p, t.n);
}

static unsigned flag(bool is_set, unsigned bit)
{
    return is_set ? bit : 0;
}

static size_t begin_record(struct writer *w, enum record type)
{
    size_t start = w->out->n;
    put_uint(w, type, 1);
    put_uint(w, 0, 4);
    return start;
}

static int end_record(struct writer *w, size_t start)
{
    if (w->failed < 0) {
        w->out->n = start;
        return w->failed;
    }
    size_t length = w->out->n - start - RECORD_HEAD_BYTES;
    for (size_t i = 0; i < 4; i++)
        w->out->p[start + 1 + i] = (char)(length >> (8 * i));
    return 0;
}

int peer_message_put_head(struct buf *out, const struct peer_message_head *h)
{
    size_t start = out->n;
    struct writer w = {.out = out};
    put_bytes(&w, MAGIC, sizeof MAGIC);
    put_uint(&w, PEER_MESSAGE_VERSION, 1);
    put_uint(&w, flag(h->leaving, LEAVING), 1);
    put_uint(&w, h->sender, 8);
    put_uint(&w, h->sequence, 8);
    put_text(&w, h->instance, 1);
    if (w.failed < 0)
        out->n = start;
    return w.failed;
}

static void put_peer_state(struct writer *w, const struct peer_state *s)
{
    put_uint(w, s->state, 1);
    put_uint(
        w, flag(s->insists, INSISTS) | flag(s->is_going, GOING) | flag(s->has_returns, HAS_RETURNS),
        1);
    put_uint(w, s->consumers, 4);
}

int peer_message_put_queue(struct buf *out, const struct peer_message_queue *q)
{
    const uint64_t numbers[] = {q->keys_hash, q->reports_hash, q->n_known, q->wants_from};
    const uint32_t counts[] = {q->load.slots, q->load.held, q->load.waiting, q->load.room};
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_QUEUE);
    put_text(&w, q->name, 1);
    put_text(&w, q->work_queue, 1);
    put_uint(&w,
             flag(q->asks, ASKS) | flag(q->gone, GONE) | flag(q->has_reports, HAS_REPORTS) |
                 flag(q->load.capped, CAPPED) | flag(q->hears_all, HEARS_ALL),
             1);
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        put_uint(&w, numbers[i], 8);
    for (size_t i = 0; i < ARRAY_SIZE(counts); i++)
        put_uint(&w, counts[i], 4);
    put_double(&w, q->load.done);
    put_double(&w, q->load.busy_s);
    if (q->peer_state.is_told)
        put_peer_state(&w, &q->peer_state);
    return end_record(&w, start);
}

/* False for NaN too. */
static bool is_amount(double v)
{
    return v >= 0 && v <= LARGEST_REAL;
}

static bool sample_is_valid(const struct hb_lesson *l)
{
    return l->key.n > 0 && l->key.n <= KEY_MAX_BYTES && l->parent.n <= l->key.n &&
           is_amount(l->duration_ms) &&
           (!l->predicted || (is_amount(l->estimate_ms) && l->level < HB_LEVELS_MAX));
}

int peer_message_put_sample(struct buf *out, const struct shared_sample *s)
{
    const struct hb_lesson *l = &s->lesson;
    if (!sample_is_valid(l))
        return ERR_INVALID;
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_SAMPLE);
    put_uint(&w,
             flag(s->timed_out, TIMED_OUT) | flag(s->reported, REPORTED) |
                 flag(l->predicted, PREDICTED),
             1);
    put_uint(&w, l->level, 1);
    put_double(&w, l->duration_ms);
    put_double(&w, l->estimate_ms);
    put_text(&w, (struct text){l->key.p, l->key.n}, 2);
    put_uint(&w, l->parent.n, 2);
    put_text(&w, s->id, 1);
    return end_record(&w, start);
}

int peer_message_put_summary(struct buf *out, const struct peer_message_summary *s)
{
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_SUMMARY);
    put_uint(&w, s->n_marks, 1);
    for (size_t i = 0; i < s->n_marks; i++) {
        put_uint(&w, s->marks[i].sender, 8);
        put_uint(&w, s->marks[i].sequence, 8);
    }
    put_text(&w, s->snapshot, 4);
    return end_record(&w, start);
}

static bool demand_is_valid(const struct demand *d)
{
    return is_amount(d->running) && is_amount(d->waiting) && is_amount(d->work_ms) &&
           is_amount(d->slots);
}

int peer_message_put_demand(struct buf *out, const struct demand *d)
{
    if (!demand_is_valid(d))
        return ERR_INVALID;
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_DEMAND);
    put_double(&w, d->running);
    put_double(&w, d->waiting);
    put_double(&w, d->work_ms);
    put_double(&w, d->slots);
    return end_record(&w, start);
}

int peer_message_put_fields(struct buf *out, const struct fields *f, bool with_choices)
{
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_FIELDS);
    if (w.failed == 0)
        w.failed = fields_encode(f, with_choices, out);
    return end_record(&w, start);
}

int peer_message_put_sidecar(struct buf *out, struct forward_announcement a)
{
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_SIDECAR);
    put_uint(&w, a.consumers, 4);
    put_uint(&w,
             flag(a.is_restoring, RESTORING) | flag(a.blocks_sort, BLOCKS_SORT) |
                 flag(a.knows_backlog, KNOWS_BACKLOG) | flag(a.has_met_old_job, HAS_MET_OLD_JOB) |
                 (unsigned)a.phase << PHASE_SHIFT,
             1);
    if (a.deadlines.age_ms > 0) {
        put_uint(&w, a.deadlines.shortest_ms, 4);
        put_uint(&w, a.deadlines.work_ms, 4);
        put_uint(&w, a.deadlines.age_ms, 4);
    }
    return end_record(&w, start);
}

int peer_message_put_worker(struct buf *out, struct text status)
{
    struct writer w = {.out = out};
    size_t start = begin_record(&w, RECORD_WORKER);
    if (status.n > 0)
        put_bytes(&w, status.p, status.n);
    return end_record(&w, start);
}

/* ---- reading ---- */

static struct text get_text(struct reader *r, size_t length_bytes)
{
    size_t n = get_uint(r, length_bytes);
    const char *p = (const char *)get_bytes(r, n);
    return p != NULL ? (struct text){p, n} : text_of("");
}

static bool is_name(struct text t)
{
    return memchr(t.p, '\0', t.n) == NULL;
}

static int get_head(struct reader *r, struct peer_message_head *h)
{
    const unsigned char *magic = get_bytes(r, sizeof MAGIC);
    uint64_t version = get_uint(r, 1);
    if (r->short_ || memcmp(magic, MAGIC, sizeof MAGIC) != 0)
        return ERR_CORRUPT;
    if (version != PEER_MESSAGE_VERSION)
        return ERR_MISMATCH;
    uint64_t flags = get_uint(r, 1);
    *h = (struct peer_message_head){.leaving = flags & LEAVING};
    h->sender = get_uint(r, 8);
    h->sequence = get_uint(r, 8);
    h->instance = get_text(r, 1);
    return r->short_ || h->sender == 0 || !is_name(h->instance) ? ERR_CORRUPT : 0;
}

static struct peer_state get_peer_state(struct reader *r)
{
    struct peer_state s = {.is_told = true, .state = (uint8_t)get_uint(r, 1)};
    uint64_t flags = get_uint(r, 1);
    s.insists = flags & INSISTS;
    s.is_going = flags & GOING;
    s.has_returns = flags & HAS_RETURNS;
    s.consumers = (uint32_t)get_uint(r, 4);
    return s;
}

static bool read_queue(struct reader *r, const struct peer_message_visitor *v)
{
    struct peer_message_queue q = {0};
    uint64_t *const numbers[] = {&q.keys_hash, &q.reports_hash, &q.n_known, &q.wants_from};
    uint32_t *const counts[] = {&q.load.slots, &q.load.held, &q.load.waiting, &q.load.room};
    q.name = get_text(r, 1);
    q.work_queue = get_text(r, 1);
    uint64_t flags = get_uint(r, 1);
    q.asks = flags & ASKS;
    q.gone = flags & GONE;
    q.has_reports = flags & HAS_REPORTS;
    q.load.capped = flags & CAPPED;
    q.hears_all = flags & HEARS_ALL;
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        *numbers[i] = get_uint(r, 8);
    for (size_t i = 0; i < ARRAY_SIZE(counts); i++)
        *counts[i] = (uint32_t)get_uint(r, 4);
    q.load.done = get_double(r);
    q.load.busy_s = get_double(r);
    if (r->left >= PEER_STATE_BYTES)
        q.peer_state = get_peer_state(r);
    if (r->short_ || q.name.n == 0 || !is_name(q.name) || !is_name(q.work_queue) ||
        !is_amount(q.load.done) || !is_amount(q.load.busy_s))
        return false;
    if (v != NULL)
        v->queue(v->ctx, &q);
    return true;
}

static bool read_sample(struct reader *r, const struct peer_message_visitor *v)
{
    uint64_t flags = get_uint(r, 1);
    struct shared_sample s = {.timed_out = flags & TIMED_OUT, .reported = flags & REPORTED};
    struct hb_lesson *l = &s.lesson;
    l->predicted = flags & PREDICTED;
    l->level = (unsigned)get_uint(r, 1);
    l->duration_ms = get_double(r);
    l->estimate_ms = get_double(r);
    struct text key = get_text(r, 2);
    size_t n_parent = get_uint(r, 2);
    l->key = (struct hb_key){key.p, key.n};
    l->parent = (struct hb_key){n_parent > 0 ? key.p : NULL, n_parent};
    s.id = get_text(r, 1);
    if (r->short_ || !sample_is_valid(l))
        return false;
    if (v != NULL)
        v->sample(v->ctx, &s);
    return true;
}

static bool read_summary(struct reader *r, const struct peer_message_visitor *v)
{
    struct peer_message_summary s = {.n_marks = get_uint(r, 1)};
    if (s.n_marks > ARRAY_SIZE(s.marks))
        return false;
    for (size_t i = 0; i < s.n_marks; i++) {
        s.marks[i].sender = get_uint(r, 8);
        s.marks[i].sequence = get_uint(r, 8);
    }
    s.snapshot = get_text(r, 4);
    if (!r->short_ && v != NULL)
        v->summary(v->ctx, &s);
    return !r->short_;
}

static bool read_demand(struct reader *r, const struct peer_message_visitor *v)
{
    struct demand d;
    d.running = get_double(r);
    d.waiting = get_double(r);
    d.work_ms = get_double(r);
    d.slots = get_double(r);
    if (r->short_ || !demand_is_valid(&d))
        return false;
    if (v != NULL && v->demand != NULL)
        v->demand(v->ctx, &d);
    return true;
}

/* The record of release 0.7.0 ends before these fields. */
static struct deadlines_news read_deadlines(struct reader r)
{
    struct deadlines_news news;
    news.shortest_ms = (uint32_t)get_uint(&r, 4);
    news.work_ms = (uint32_t)get_uint(&r, 4);
    news.age_ms = (uint32_t)get_uint(&r, 4);
    if (r.short_)
        return (struct deadlines_news){0};
    return news;
}

static bool read_sidecar(struct reader *r, const struct peer_message_visitor *v)
{
    struct forward_announcement a = {.consumers = (uint32_t)get_uint(r, 4)};
    uint64_t flags = get_uint(r, 1);
    a.is_restoring = flags & RESTORING;
    a.blocks_sort = flags & BLOCKS_SORT;
    a.knows_backlog = flags & KNOWS_BACKLOG;
    a.has_met_old_job = flags & HAS_MET_OLD_JOB;
    a.phase = (enum forward_phase)(flags >> PHASE_SHIFT & PHASE_MASK);
    a.deadlines = read_deadlines(*r);
    if (!r->short_ && v != NULL && v->sidecar != NULL)
        v->sidecar(v->ctx, a);
    return !r->short_;
}

/* Without a visitor, the records are only checked. */
static bool read_records(struct reader r, const struct peer_message_visitor *v)
{
    bool has_queue = false, ok = true;
    while (ok && r.left > 0) {
        uint64_t type = get_uint(&r, 1);
        struct text bytes = get_text(&r, 4);
        struct reader record = {.p = (const unsigned char *)bytes.p, .left = bytes.n};
        if (r.short_)
            return false;
        switch (type) {
        case RECORD_QUEUE: ok = has_queue = read_queue(&record, v); break;
        case RECORD_SAMPLE: ok = has_queue && read_sample(&record, v); break;
        case RECORD_SUMMARY: ok = has_queue && read_summary(&record, v); break;
        case RECORD_DEMAND: ok = has_queue && read_demand(&record, v); break;
        case RECORD_SIDECAR: ok = has_queue && read_sidecar(&record, v); break;
        case RECORD_FIELDS:
            if (has_queue && v != NULL && v->fields != NULL)
                v->fields(v->ctx, bytes);
            break;
        case RECORD_WORKER:
            if (has_queue && v != NULL && v->worker != NULL)
                v->worker(v->ctx, bytes);
            break;
        default: break;
        }
    }
    return ok;
}

int peer_message_read(struct text bytes, const struct peer_message_visitor *v)
{
    struct reader r = {.p = (const unsigned char *)bytes.p, .left = bytes.n};
    struct peer_message_head head;
    int result = bytes.n <= PEER_MESSAGE_MAX_BYTES ? get_head(&r, &head) : ERR_CORRUPT;
    if (result < 0)
        return result;
    if (!read_records(r, NULL))
        return ERR_CORRUPT;
    if (v->head(v->ctx, &head))
        (void)read_records(r, v);
    return 0;
}
