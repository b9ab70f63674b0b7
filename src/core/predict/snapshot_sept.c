/* The part of a snapshot that the rule SEPT adds; snapshot.h describes its bytes. */
#include "base/num.h"
#include "core/predict/snapshot_internal.h"

#include <math.h>

static const char SEPT_MAGIC[4] = {'S', 'E', 'P', 'T'};

/* ---- out ---- */

static void put_recent(struct writer *w, const struct histogram *h)
{
    unsigned n = histogram_n_recent(h);
    put_uint(w, n, 1);
    for (unsigned i = 0; i < n; i++)
        put_uint(w, h->recent[(h->n - n + i) % HISTOGRAM_RECENT], 2);
}

static void put_accounting(struct writer *w, const struct accounting *a)
{
    put_uint(w, a->n_arrivals, 8);
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        put_double(w, a->arrivals[i]);
        put_double(w, a->cost_ms[i]);
        put_uint(w, a->n_costs[i], 4);
    }
}

static void put_dial(struct writer *w, const struct dial *d)
{
    uint64_t n = minimum(d->n, DIAL_RING);
    put_uint(w, d->n, 8);
    put_uint(w, d->pairs, 8);
    put_double(w, d->right);
    put_double(w, d->weight);
    put_uint(w, n, 2);
    for (uint64_t i = 0; i < n; i++) {
        const struct dial_entry *e = &d->ring[(d->n - n + i) % DIAL_RING];
        put_double(w, e->estimate_ms);
        put_double(w, e->duration_ms);
    }
}

void snapshot_put_sept(struct writer *w, const struct hb_predictor *p, uint32_t n_keys)
{
    if (p->options.rule != HB_RULE_SEPT)
        return;
    put_bytes(w, SEPT_MAGIC, sizeof SEPT_MAGIC);
    put_double(w, p->typical.log2_ms);
    put_uint(w, p->typical.n, 8);
    uint32_t s = keytable_newest(p->table);
    for (uint32_t i = 0; i < n_keys; i++, s = keytable_next_older(p->table, s))
        put_recent(w, keytable_history(p->table, s));
    put_accounting(w, &p->workload.accounting);
    put_dial(w, &p->workload.ingress);
    put_dial(w, &p->workload.early);
}

/* ---- in ---- */

/* The keys of the file in its order; the last ones may not have found room. */
static int get_recents(struct snapshot_decoder *d)
{
    uint32_t s = keytable_newest(d->to.table);
    for (uint64_t i = 0; i < (uint64_t)d->to.counts.keys + d->to.counts.dropped; i++) {
        struct histogram *h = s != KEYTABLE_NONE ? keytable_history(d->to.table, s) : NULL;
        uint64_t n = get_uint(&d->in, 1);
        if (n > HISTOGRAM_RECENT || (h != NULL && n != histogram_n_recent(h)))
            return corrupt(d, "a key's latest durations are not as many as it has");
        for (uint64_t k = 0; k < n; k++) {
            uint64_t recent = get_uint(&d->in, 2);
            if (!histogram_recent_ok((uint16_t)recent))
                return corrupt(d, "a key's latest durations");
            if (h != NULL)
                h->recent[(h->n - n + k) % HISTOGRAM_RECENT] = (uint16_t)recent;
        }
        if (s != KEYTABLE_NONE)
            s = keytable_next_older(d->to.table, s);
    }
    return 0;
}

static int get_accounting(struct snapshot_decoder *d)
{
    struct accounting *a = &d->to.workload.accounting;
    predictor_workload_init(&d->to.workload, &d->p->options);
    a->n_arrivals = get_uint(&d->in, 8);
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        a->arrivals[i] = get_double(&d->in);
        a->cost_ms[i] = get_double(&d->in);
        a->n_costs[i] = (uint32_t)get_uint(&d->in, 4);
    }
    const char *why = accounting_check(a);
    if (d->in.short_ || why != NULL)
        return corrupt(d, why);
    accounting_find_cap(a);
    return 0;
}

static int get_dial(struct snapshot_decoder *d, struct dial *dial)
{
    dial->n = get_uint(&d->in, 8);
    dial->pairs = get_uint(&d->in, 8);
    dial->right = get_double(&d->in);
    dial->weight = get_double(&d->in);
    uint64_t n = get_uint(&d->in, 2);
    if (n != minimum(dial->n, DIAL_RING))
        return corrupt(d, "the dial's messages are miscounted");
    for (uint64_t i = 0; i < n; i++) {
        struct dial_entry *e = &dial->ring[(dial->n - n + i) % DIAL_RING];
        e->estimate_ms = get_double(&d->in);
        e->duration_ms = get_double(&d->in);
    }
    const char *why = dial_check(dial);
    return d->in.short_ || why != NULL ? corrupt(d, why) : 0;
}

static int get_sept(struct snapshot_decoder *d)
{
    d->to.typical.log2_ms = get_double(&d->in);
    d->to.typical.n = get_uint(&d->in, 8);
    if (!isfinite(d->to.typical.log2_ms))
        return corrupt(d, "the mean of its durations");
    int r = get_recents(d);
    if (r == 0)
        r = get_accounting(d);
    if (r == 0)
        r = get_dial(d, &d->to.workload.ingress);
    return r == 0 ? get_dial(d, &d->to.workload.early) : r;
}

int snapshot_get_sept(struct snapshot_decoder *d)
{
    bool sept =
        d->in.left >= sizeof SEPT_MAGIC && memcmp(d->in.p, SEPT_MAGIC, sizeof SEPT_MAGIC) == 0;
    enum hb_rule rule = sept ? HB_RULE_SEPT : HB_RULE_PAPER;
    if (rule != d->p->options.rule && (sept || d->in.left == 0))
        return err_set(d->err, ERR_MISMATCH,
                       "the snapshot was learned by the rule %s, this configuration has %s",
                       hb_rule_name(rule), hb_rule_name(d->p->options.rule));
    if (!sept)
        return 0;
    (void)get_bytes(&d->in, sizeof SEPT_MAGIC);
    return get_sept(d);
}
