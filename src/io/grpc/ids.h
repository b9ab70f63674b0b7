/*
 * Ids as text: messages and attempt tokens are `<instance>-<number>` (hexadecimal, decimal), clients
 * are `producer-<n>` and `consumer-<n>` with n from 0.
 *
 * A job that is stored in RabbitMQ is `<instance>-s<number>`, and keeps that id in every daemon. The id says nothing
 * about its place in the broker, so its attempts have a long token: `<instance>-<attempt>-<message>`.
 */
#ifndef HARBINGER_IO_GRPC_IDS_H
#define HARBINGER_IO_GRPC_IDS_H

#include "base/text.h"

#include <stdint.h>

#define IDS_BYTES     40  /* with the terminating NUL */
#define IDS_TOKEN_MAX 128 /* bytes of a token that may be well-formed */

#define IDS_LONG_TOKEN_BYTES 64

/* Returns the length. */
size_t ids_print(uint64_t instance, uint64_t number, char out[IDS_BYTES]);

/* The number; 0 when the text is none of this instance's: nothing has that number. */
uint64_t ids_parse(uint64_t instance, struct text id);

void ids_print_stored(uint64_t instance, uint64_t number, char out[IDS_BYTES]);

/* Returns the length. */
size_t ids_print_long_token(uint64_t instance, uint64_t attempt, uint64_t message,
                            char out[IDS_LONG_TOKEN_BYTES]);

/* The numbers that a settlement names, each as from ids_parse. */
struct ids_attempt {
    uint64_t message, token;
};
struct ids_attempt ids_parse_attempt(uint64_t instance, struct text id, struct text token);

/* 1 to 128 ASCII letters, digits and '-'. */
bool ids_token_is_well_formed(struct text token);

/* The number after `prefix`, which must be below `n`; false otherwise. */
bool ids_client(struct text id, const char *prefix, uint64_t n, uint64_t *out);

#endif
