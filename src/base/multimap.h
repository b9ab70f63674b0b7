/*
 * Maps 64-bit keys, such as hashes of names, to any number of pointers each. The pairs are sorted, so a lookup is a binary
 * search, and a change moves the pairs behind it. A zeroed map is empty.
 */
#ifndef HARBINGER_BASE_MULTIMAP_H
#define HARBINGER_BASE_MULTIMAP_H

#include <stddef.h>
#include <stdint.h>

struct multimap_pair {
    uint64_t key;
    void *value;
};

struct multimap {
    struct multimap_pair *v;
    size_t n, cap;
};

/* The pairs of one key, in the order in which they were added. A change of the map ends their validity. */
struct multimap_range {
    const struct multimap_pair *v;
    size_t n;
};

void multimap_fini(struct multimap *m);

/* A pair that is there already is not added again. Returns 0 or ERR_NOMEM. */
int multimap_add(struct multimap *m, uint64_t key, void *value);
/* A pair that is not there is ignored. */
void multimap_remove(struct multimap *m, uint64_t key, const void *value);
/* Removes the value under all of its keys. */
void multimap_remove_value(struct multimap *m, const void *value);

struct multimap_range multimap_find(const struct multimap *m, uint64_t key);

#endif
