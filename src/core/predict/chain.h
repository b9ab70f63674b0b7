/*
 * The chain is an optional way to estimate under the rule SEPT (the option key.chain). A key has up to three links,
 * and each link learns the durations of all keys that start with it:
 *
 *   producer 0x1F   >   producer 0x1F kind   >   producer 0x1F kind 0x1F size
 *   producer        >   producer 0x1F 0x1F size                     (a job without a kind)
 *
 * The estimate starts at the typical duration of all jobs. Each link with n durations then replaces it by its
 * own summary, except for a share of 1 / (n + 1)^2. A link without durations changes nothing.
 *
 * Size bins split a kind's history, and most bins then hold only a few durations. One job that fails at once
 * would make its bin look short, and all jobs that wait in that bin would go first. The mean is arithmetic, so
 * that a long kind keeps such a bin long. The share falls with the square, so that a bin that really is a
 * thousand times shorter than its kind is believed within a few dozen jobs.
 *
 * The links are ordinary keys. Snapshots, journals and replicas therefore need to know nothing about the chain.
 *
 * The chain does not always help, least of all in the sidecar, where a job keeps its first estimate. `harbinger why shop/ocr/s8`
 * prints each link, and these commands try the chain on a log with the columns service, task and pages:
 *
 *   harbinger trace convert --format csv --producer service --key task --size pages jobs.csv --out jobs.hbt
 *   harbinger simulate jobs.hbt --workers 16 --load 0.5,0.8,0.95 --arms fifo,sept,sept-chain
 */
#ifndef HARBINGER_CORE_PREDICT_CHAIN_H
#define HARBINGER_CORE_PREDICT_CHAIN_H

#include "harbinger/predictor.h"

enum { CHAIN_LINKS = 3 };

struct chain_link {
    struct hb_key key;  /* a prefix of the traced key, borrowed from it */
    uint32_t slot;      /* in the predictor's table; meaningful only if n > 0 */
    uint64_t n;         /* durations learned */
    double own_ms;      /* their summary; 0 without any */
    double estimate_ms; /* the estimate up to and including this link */
};

struct chain {
    struct chain_link links[CHAIN_LINKS]; /* the producer is first, and the key itself is last */
    size_t n_links;                       /* 0 for an invalid key */
    double typical_ms;                    /* the estimate before the first link */
    double estimate_ms;                   /* the estimate after the last link */
    enum hb_reason reason;
};

/* Turns the chain on or off, and keeps what has been learned. The paper's rule has no chain. While it is on,
 * the predictor finds a key's links by itself and ignores the argument `parent`. */
void chain_enable(struct hb_predictor *p, bool on);
bool chain_is_enabled(const struct hb_predictor *p);

/* Writes the links of a key, the producer first, and returns their number. */
size_t chain_links(struct hb_key key, struct hb_key out[CHAIN_LINKS]);

/* Computes a key's estimate link by link. The call changes nothing. */
void chain_trace(const struct hb_predictor *p, struct hb_key key, struct chain *out);

#endif
