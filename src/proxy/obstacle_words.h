/* The words of the proxy's obstacles. The manual's table is generated from them (tests/repo/docs/problem-table). */
#ifndef HARBINGER_PROXY_OBSTACLE_WORDS_H
#define HARBINGER_PROXY_OBSTACLE_WORDS_H

#include "core/hold/hold.h"
#include "queue/problems.h"

/* The sentence is `first`, followed by `rest`. Only `first` is never NULL. */
struct obstacle_words {
    const char *first, *rest, *fix;
    enum remedy remedy;
};

/* The words that apply unless the caller knows more about the cause. */
struct obstacle_words obstacle_words_usual(enum hold_obstacle obstacle);

#endif
