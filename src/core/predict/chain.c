#include "core/predict/chain.h"

#include "core/predict/predictor_internal.h"

#include <string.h>

#define SEPARATOR '\x1f'

void chain_enable(struct hb_predictor *p, bool on)
{
    p->chained = on && p->options.rule == HB_RULE_SEPT;
}

bool chain_is_enabled(const struct hb_predictor *p)
{
    return p->chained;
}

/* Returns the position of the first separator at or after `from`, or key.n if there is none. */
static size_t separator_from(struct hb_key key, size_t from)
{
    const char *at = from < key.n ? memchr(key.p + from, SEPARATOR, key.n - from) : NULL;
    return at != NULL ? (size_t)(at - key.p) : key.n;
}

size_t chain_links(struct hb_key key, struct hb_key out[CHAIN_LINKS])
{
    if (!predictor_key_valid(key))
        return 0;
    size_t first = separator_from(key, 0), second = separator_from(key, first + 1), n = 0;
    bool has_kind = second > first + 1, has_size = second < key.n;
    if (has_kind)
        out[n++] = (struct hb_key){key.p, first + 1};
    if (has_size && (has_kind || first > 0))
        out[n++] = (struct hb_key){key.p, has_kind ? second : first};
    out[n++] = key;
    return n;
}

static struct chain_link follow(const struct hb_predictor *p, struct hb_key key, double before_ms)
{
    struct chain_link link = {
        .key = key, .slot = keytable_find(p->table, key), .estimate_ms = before_ms};
    if (link.slot == KEYTABLE_NONE)
        return link;
    const struct keytable_entry *e = keytable_entry(p->table, link.slot);
    const struct histogram *h = keytable_history(p->table, link.slot);
    link.n = h->n;
    if (link.n == 0)
        return link;
    link.own_ms = e->changed ? predictor_estimate(p, h) : e->estimate_ms;
    double root = (double)link.n + 1;
    link.estimate_ms = link.own_ms + (before_ms - link.own_ms) / (root * root);
    return link;
}

void chain_trace(const struct hb_predictor *p, struct hb_key key, struct chain *out)
{
    struct hb_key keys[CHAIN_LINKS] = {0};
    out->n_links = chain_links(key, keys);
    out->reason = predictor_guess(p, NULL, NULL, &out->typical_ms);
    out->estimate_ms = out->typical_ms;
    for (size_t i = 0; i < out->n_links; i++) {
        out->links[i] = follow(p, keys[i], out->estimate_ms);
        out->estimate_ms = out->links[i].estimate_ms;
        if (out->links[i].n > 0)
            out->reason = i + 1 == out->n_links ? HB_PREDICTED : HB_FAMILY;
    }
}
