/*
 * Counts how often each key has found the key table full. That tells a busy new key from a one-off key.
 *
 * Keys share counters. A key that finds another one in its counter lowers it by one, and takes it over at
 * zero (the majority vote of Boyer and Moore). A key that has more than one in WAITLIST_COUNTERS of the
 * refusals therefore keeps gaining, however many one-off keys there are.
 */
#ifndef HARBINGER_CORE_PREDICT_WAITLIST_H
#define HARBINGER_CORE_PREDICT_WAITLIST_H

#include "harbinger/predictor.h"

#define WAITLIST_COUNTERS 1024

/* All zero is an empty list. */
struct waitlist {
    struct waitlist_counter {
        uint16_t tag, count;
    } counters[WAITLIST_COUNTERS];
};

/* Records a refusal. Returns the key's count, which may be too low. */
unsigned waitlist_add(struct waitlist *w, struct hb_key key);

/* Forgets a key that has been given a place. */
void waitlist_remove(struct waitlist *w, struct hb_key key);

#endif
