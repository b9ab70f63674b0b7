#include "io/amqp/settle.h"

#include "base/err.h"
#include "base/num.h"

#include <assert.h>
#include <stdlib.h>

enum { CHUNK = 128 };

/* The widths of the fields of struct settle_slot. */
#define INDEX_MASK  ((1u << 18) - 1)
#define SOURCE_MASK ((1u << 25) - 1)

/* ---- slots and their lists ---- */

static size_t n_chunks(const struct settle *s)
{
    return ((size_t)s->n_slots + CHUNK - 1) / CHUNK;
}

static struct settle_slot *slot_at(const struct settle *s, uint32_t index)
{
    return &s->chunks[(index - SLOTS_FIRST) / CHUNK][(index - SLOTS_FIRST) % CHUNK];
}

static struct settle_slot *node_at(struct settle *s, uint32_t index)
{
    return index < SLOTS_FIRST ? &s->heads[index] : slot_at(s, index);
}

static bool is_empty(const struct settle *s, uint32_t list)
{
    return s->heads[list].next == list;
}

static uint64_t tag_of(const struct settle *s, const struct settle_slot *slot)
{
    return slot->number - s->base;
}

static void append(struct settle *s, uint32_t index, uint32_t list)
{
    struct settle_slot *slot = slot_at(s, index), *head = &s->heads[list];
    slot->prev = head->prev;
    slot->next = list & INDEX_MASK;
    node_at(s, head->prev)->next = index & INDEX_MASK;
    head->prev = index & INDEX_MASK;
}

static void move(struct settle *s, uint32_t index, uint32_t list)
{
    const struct settle_slot *slot = slot_at(s, index);
    node_at(s, slot->prev)->next = slot->next;
    node_at(s, slot->next)->prev = slot->prev;
    append(s, index, list);
}

void settle_init(struct settle *s, uint32_t n_slots)
{
    assert(n_slots <= INDEX_MASK + 1 - SLOTS_FIRST);
    *s = (struct settle){.n_slots = n_slots};
    settle_reset(s);
}

void settle_fini(struct settle *s)
{
    for (size_t i = 0; s->chunks != NULL && i < n_chunks(s); i++)
        free(s->chunks[i]);
    free(s->chunks);
    *s = (struct settle){0};
}

void settle_reset(struct settle *s)
{
    for (uint32_t list = 0; list < SLOTS_FIRST; list++)
        s->heads[list].next = s->heads[list].prev = list & INDEX_MASK;
    s->base = s->last_number;
    s->n_used = s->n_held = s->n_done = s->n_deferred = 0;
    s->covered = s->urgent = false;
}

/* Slots are allocated when all earlier ones are taken, because most channels never come near their window. */
static bool add_free_slot(struct settle *s)
{
    if (s->chunks == NULL)
        s->chunks = calloc(n_chunks(s), sizeof(struct settle_slot *));
    if (s->chunks == NULL)
        return false;
    struct settle_slot **chunk = &s->chunks[s->n_used / CHUNK];
    if (*chunk == NULL)
        *chunk = malloc(CHUNK * sizeof **chunk);
    if (*chunk == NULL)
        return false;
    uint32_t index = SLOTS_FIRST + s->n_used++;
    *slot_at(s, index) = (struct settle_slot){0};
    append(s, index, SLOTS_FREE);
    return true;
}

/* ---- held deliveries ---- */

int settle_add(struct settle *s, uint64_t tag, struct delivery_id *out)
{
    if (is_empty(s, SLOTS_FREE) && s->n_used < s->n_slots && !add_free_slot(s))
        return ERR_NOMEM;
    if (is_empty(s, SLOTS_FREE))
        return SETTLE_FULL;
    uint32_t index = s->heads[SLOTS_FREE].next;
    struct settle_slot *taken = slot_at(s, index);
    taken->number = s->last_number = s->base + tag;
    taken->owner = NULL;
    taken->since = MONO_NEVER;
    taken->held = true;
    move(s, index, SLOTS_HELD);
    s->n_held++;
    *out = (struct delivery_id){index, (uint32_t)taken->number};
    return 0;
}

bool settle_holds(const struct settle *s, struct delivery_id id)
{
    return id.slot >= SLOTS_FIRST && id.slot - SLOTS_FIRST < s->n_used &&
           slot_at(s, id.slot)->held && (uint32_t)slot_at(s, id.slot)->number == id.serial;
}

void settle_own(struct settle *s, struct delivery_id id, void *owner, mono_t since)
{
    assert(settle_holds(s, id));
    slot_at(s, id.slot)->owner = owner;
    slot_at(s, id.slot)->since = since;
}

void settle_each(struct settle *s, bool (*each)(void *ctx, void *owner, mono_t since), void *ctx)
{
    for (uint32_t at = s->heads[SLOTS_HELD].next; at != SLOTS_HELD;) {
        const struct settle_slot *slot = slot_at(s, at);
        at = slot->next;
        if (slot->owner != NULL && !each(ctx, slot->owner, slot->since))
            return;
    }
}

int settle_decide(struct settle *s, struct delivery_id id, enum settle_verdict verdict)
{
    if (!settle_holds(s, id))
        return SETTLE_STALE;
    struct settle_slot *decided = slot_at(s, id.slot);
    s->covered = false;
    decided->held = false;
    decided->verdict = verdict & 3u;
    s->n_held--;
    s->n_done++;
    s->urgent = s->urgent || verdict != SETTLE_ACK;
    move(s, id.slot, verdict == SETTLE_ACK ? SLOTS_DONE : SLOTS_NACKED);
    return 0;
}

int settle_defer_requeue(struct settle *s, struct delivery_id id)
{
    if (!settle_holds(s, id))
        return SETTLE_STALE;
    slot_at(s, id.slot)->held = false;
    slot_at(s, id.slot)->owner = NULL;
    s->n_held--;
    s->n_deferred++;
    return 0;
}

void settle_set_source(struct settle *s, struct delivery_id id, uint32_t source)
{
    assert(settle_holds(s, id));
    slot_at(s, id.slot)->source = source & SOURCE_MASK;
}

uint32_t settle_unacked(const struct settle *s)
{
    return s->n_held + s->n_done + s->n_deferred;
}

uint32_t settle_unacked_of(const struct settle *s, uint32_t source)
{
    uint32_t n = 0;
    for (uint32_t list = SLOTS_HELD; list < SLOTS_FIRST; list++)
        for (uint32_t at = s->heads[list].next; at != list; at = slot_at(s, at)->next)
            n += slot_at(s, at)->source == (source & SOURCE_MASK);
    return n;
}

/* Each pass finds the next higher source. There are few, so no table is needed. */
uint32_t settle_unacked_sources(const struct settle *s)
{
    for (uint32_t n = 0, from = 0;; n++) {
        uint32_t least = UINT32_MAX;
        for (uint32_t list = SLOTS_HELD; list < SLOTS_FIRST; list++)
            for (uint32_t at = s->heads[list].next; at != list; at = slot_at(s, at)->next)
                if (slot_at(s, at)->source >= from && slot_at(s, at)->source < least)
                    least = slot_at(s, at)->source;
        if (least == UINT32_MAX)
            return n;
        from = least + 1;
    }
}

mono_t settle_longest_unacked(const struct settle *s, mono_t now)
{
    mono_t since = now;
    for (uint32_t list = SLOTS_HELD; list < SLOTS_FIRST; list++)
        for (uint32_t at = s->heads[list].next; at != list; at = slot_at(s, at)->next)
            since = mono_min(since, slot_at(s, at)->since);
    return now - since;
}

/* ---- frames ---- */

static void release(struct settle *s, uint32_t index)
{
    s->n_done--;
    move(s, index, SLOTS_FREE);
}

/* Joins the acks that are older than every held delivery into one with `multiple`, and returns false if there are
 * none. That ack covers nothing else, because the nacks have been sent and each deferred requeue is still in the
 * held list. `covered` limits the walk to one for each decision, or a long list of other acks would be walked again
 * for each of them. */
static bool take_covered(struct settle *s, struct settle_frame *out)
{
    uint64_t limit =
        is_empty(s, SLOTS_HELD) ? UINT64_MAX : tag_of(s, slot_at(s, s->heads[SLOTS_HELD].next));
    uint64_t highest = 0;
    for (uint32_t at = s->heads[SLOTS_DONE].next, next; at != SLOTS_DONE; at = next) {
        uint64_t tag = tag_of(s, slot_at(s, at));
        next = slot_at(s, at)->next;
        if (tag >= limit)
            continue;
        highest = maximum(tag, highest);
        release(s, at);
    }
    s->covered = true;
    if (highest == 0)
        return false;
    *out = (struct settle_frame){.tag = highest, .multiple = true, .verdict = SETTLE_ACK};
    return true;
}

/* Nacks go first, because a multiple ack would cover them. They keep their order, which RabbitMQ passes on to the
 * dead letters. */
int settle_next(struct settle *s, bool all, struct settle_frame *out)
{
    uint32_t list = is_empty(s, SLOTS_NACKED) ? SLOTS_DONE : SLOTS_NACKED;
    uint32_t first = s->heads[list].next;
    if (first == list) {
        s->urgent = false;
        return 0;
    }
    const struct settle_slot *slot = slot_at(s, first);
    *out = (struct settle_frame){.tag = tag_of(s, slot),
                                 .verdict = (enum settle_verdict)slot->verdict};
    if (list == SLOTS_NACKED) {
        release(s, first);
        return 1;
    }
    s->urgent = false;
    if (!s->covered && take_covered(s, out))
        return 1;
    if (!all)
        return 0;
    release(s, first);
    return 1;
}

int settle_next_requeue(struct settle *s, uint32_t batch, bool singles, struct settle_frame *out)
{
    assert(s->n_done == 0);
    *out = (struct settle_frame){.multiple = true, .verdict = SETTLE_REQUEUE};
    for (uint32_t at = s->heads[SLOTS_HELD].next, next; s->n_deferred > 0 && batch > 0; at = next) {
        const struct settle_slot *slot = slot_at(s, at);
        next = slot->next;
        if (!slot->held) {
            out->tag = tag_of(s, slot);
            s->n_deferred--;
            batch--;
            move(s, at, SLOTS_FREE);
            if (!out->multiple)
                break;
        } else if (out->tag != 0 || !singles) {
            break;
        } else {
            out->multiple = false; /* a held delivery is older than the next requeue */
        }
    }
    return out->tag != 0;
}
