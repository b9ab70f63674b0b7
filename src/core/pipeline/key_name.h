/*
 * The form of a key that people read and type, such as `shop/Billing::InvoiceJob`.
 *
 * The parts are joined by '/' and appear as they are. A byte is percent-encoded only where it would be misread
 * or is unsafe to print:
 *   - a '/' in the producer, and a '/' in the label that would be taken for the start of a size bin
 *   - a '%' before two hexadecimal digits
 *   - control characters, and bytes that are not UTF-8
 */
#ifndef HARBINGER_CORE_PIPELINE_KEY_NAME_H
#define HARBINGER_CORE_PIPELINE_KEY_NAME_H

#include "core/pipeline/key.h"

/* Writes the name as terminated, valid UTF-8, and returns its length. */
size_t key_name_print(const struct key *k, char out[KEY_PRINT_BYTES]);

/* Reads a name, or the fully encoded form of key_print. Returns 0 or ERR_INVALID, like key_parse. */
int key_name_parse(struct text name, bool families, struct key *out) MUST_CHECK;

#endif
