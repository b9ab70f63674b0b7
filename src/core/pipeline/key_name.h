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

/* What a name begins with if its jobs have no producer. */
#define KEY_NAME_NO_PRODUCER "-/"

/* Returns the end of `name` that sentences and tables show: `export` for `-/export`. JSON, metrics and the log have the whole
 * name. The prefix stays if a command would misread the rest, which is when that has an escape or a size bin, or is "-". */
const char *key_name_shown(const char *name);

/* Reads a name, or the fully encoded form of key_print. Returns 0 or ERR_INVALID, like key_parse. */
int key_name_parse(struct text name, bool families, struct key *out) MUST_CHECK;

/* Reads a name as a key, and returns its kind, which points into `key`. The result is empty unless the name has both a
 * producer and a kind. */
static inline struct text key_name_kind(const char *name, struct key *key)
{
    if (key_name_parse(text_of(name), false, key) < 0)
        return text_of("");
    struct text rest = {key->raw, key->n};
    return key_cut_part(&rest).n > 0 ? key_cut_part(&rest) : text_of("");
}

#endif
