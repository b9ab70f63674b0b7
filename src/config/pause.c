#include "config/pause.h"

#include "base/hash.h"
#include "io/amqp/shape.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The hash has a fixed seed, because every replica and every release must arrive at the same name. */
void conf_pause_marker_name(const char *queue, unsigned place, int part,
                            char out[CONF_MARKER_NAME_BYTES])
{
    int n = snprintf(out, CONF_MARKER_NAME_BYTES, CONF_BYPASS_MARKER ".p1.%016" PRIx64 ".%u",
                     hash_bytes(&(struct hash_seed){0}, queue, strlen(queue)), place);
    if (part != PAUSE_NO_PART)
        (void)snprintf(out + n, CONF_MARKER_NAME_BYTES - (size_t)n, ".%d", part);
}

/* Returns the length of the part, or -1 if the words show none. */
static int append_part(struct pause_record *r, const char *words)
{
    size_t n_prefix = strlen(PAUSE_PART_PREFIX), n = strlen(r->printed);
    struct difference d;
    if (!difference_read(words, &d) || d.exists.n < n_prefix || n + d.exists.n >= sizeof r->printed)
        return -1;
    return snprintf(r->printed + n, sizeof r->printed - n, "%.*s", (int)(d.exists.n - n_prefix),
                    d.exists.p + n_prefix);
}

static void end_place(struct pause_record *r, bool is_whole)
{
    struct key kind;
    if (is_whole && key_parse(text_of(r->printed), false, &kind) == 0 && kind.n < PAUSE_KIND_BYTES)
        memcpy(r->kinds[r->n_places], kind.raw, kind.n);
    r->printed[0] = '\0';
    r->part = 0;
    r->next = ++r->n_places < PAUSE_PLACES ? PAUSE_ASK_PLACE : PAUSE_IS_READ;
}

void pause_record_take(struct pause_record *r, bool is_found, const char *words)
{
    if (r->next == PAUSE_ASK_PLACE) {
        r->next = is_found ? PAUSE_ASK_PART : PAUSE_IS_READ;
    } else if (r->next == PAUSE_ASK_PART && is_found) {
        r->next = PAUSE_READ_PART;
    } else {
        int n = is_found ? append_part(r, words) : -1;
        r->next = PAUSE_ASK_PART;
        r->part++;
        if (n != PAUSE_PART_BYTES)
            end_place(r, n >= 0);
    }
}

bool pause_record_is_spent(const struct pause_record *r)
{
    for (unsigned place = 0; place < r->n_places; place++)
        if (r->kinds[place][0] != '\0')
            return false;
    return r->n_places > 0;
}
