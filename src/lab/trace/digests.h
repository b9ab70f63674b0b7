/* A hash table that remembers where each entry of a log was seen, by a digest of its contents. */
#ifndef HARBINGER_LAB_TRACE_DIGESTS_H
#define HARBINGER_LAB_TRACE_DIGESTS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

/* The caller maintains all members but the first. */
struct digest_entry {
    uint64_t digest;
    uint64_t place;  /* the page or row in which it was last seen */
    uint32_t n_here; /* how often that page has it */
    uint32_t n_most; /* how often any one page has it */
};

/* A zeroed table is empty. */
struct digests {
    struct digest_entry *slots;
    size_t n, cap;
};

/* Finds an entry, or adds one whose other members are 0. It is valid until the next call. NULL if memory is short. */
struct digest_entry *digests_enter(struct digests *d, uint64_t digest);
void digests_fini(struct digests *d);

/* Equal values have equal digests, in whatever order their members stand. `value` may be NULL. */
uint64_t digests_of_json(json_t *value);

#endif
