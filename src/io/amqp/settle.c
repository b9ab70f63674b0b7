#include "io/amqp/settle.h"

#include "base/err.h"

#include <assert.h>
#include <stdlib.h>

enum { CHUNK = 128 };

static size_t n_chunks(const struct settle *s)
{
    return ((size_t)s->n_slots + CHUNK - 1) / CHUNK;
}

static struct settle_slot *slot_at(const struct settle *s, uint32_t index)
{
    return &s->chunks[index / CHUNK][index % CHUNK];
}

void settle_init(struct settle *s, uint32_t n_slots)
{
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
    list_init(&s->free);
    list_init(&s->held);
    list_init(&s->done);
    list_init(&s->nacked);
    s->n_used = s->n_held = s->n_done = s->n_deferred = 0;
    s->covered = s->urgent = false;
}

static void move(struct settle_slot *slot, struct list *to)
{
    list_remove(&slot->node);
    list_push_back(to, &slot->node);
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
    struct settle_slot *slot = slot_at(s, s->n_used);
    *slot = (struct settle_slot){.index = s->n_used++};
    list_push_back(&s->free, &slot->node);
    return true;
}

int settle_add(struct settle *s, uint64_t tag, struct delivery_id *out)
{
    if (list_empty(&s->free) && s->n_used < s->n_slots && !add_free_slot(s))
        return ERR_NOMEM;
    struct list *first = list_first(&s->free);
    if (first == NULL)
        return SETTLE_FULL;
    struct settle_slot *taken = LIST_ENTRY(first, struct settle_slot, node);
    taken->tag = tag;
    taken->owner = NULL;
    taken->serial = ++s->last_serial;
    taken->held = true;
    move(taken, &s->held);
    s->n_held++;
    *out = (struct delivery_id){taken->index, taken->serial};
    return 0;
}

bool settle_holds(const struct settle *s, struct delivery_id id)
{
    return id.slot < s->n_used && slot_at(s, id.slot)->held &&
           slot_at(s, id.slot)->serial == id.serial;
}

void settle_own(struct settle *s, struct delivery_id id, void *owner, mono_t since)
{
    assert(settle_holds(s, id));
    slot_at(s, id.slot)->owner = owner;
    slot_at(s, id.slot)->since = since;
}

void settle_each(struct settle *s, bool (*each)(void *ctx, void *owner, mono_t since), void *ctx)
{
    for (struct list *node = s->held.next, *next; node != &s->held; node = next) {
        const struct settle_slot *slot = LIST_ENTRY(node, struct settle_slot, node);
        next = node->next;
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
    decided->verdict = (uint8_t)verdict;
    s->n_held--;
    s->n_done++;
    s->urgent = s->urgent || verdict != SETTLE_ACK;
    move(decided, verdict == SETTLE_ACK ? &s->done : &s->nacked);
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
    slot_at(s, id.slot)->source = source;
}

uint32_t settle_unacked(const struct settle *s)
{
    return s->n_held + s->n_done + s->n_deferred;
}

static uint32_t count_of(const struct list *list, uint32_t source)
{
    uint32_t n = 0;
    for (const struct list *node = list->next; node != list; node = node->next)
        n += ((const struct settle_slot *)(const void *)node)->source == source;
    return n;
}

uint32_t settle_unacked_of(const struct settle *s, uint32_t source)
{
    static_assert(offsetof(struct settle_slot, node) == 0, "a node is its slot");
    return count_of(&s->held, source) + count_of(&s->done, source) + count_of(&s->nacked, source);
}

static void release(struct settle *s, struct settle_slot *slot)
{
    slot->tag = 0;
    s->n_done--;
    move(slot, &s->free);
}

/* Makes one ack of all those that are older than every held delivery; false when there are none.
 * Each decision brings one such walk, so that a long list of uncovered acks is not walked for each
 * of them. */
static bool take_covered(struct settle *s, struct settle_frame *out)
{
    struct list *oldest = list_first(&s->held), *next;
    uint64_t limit =
        oldest != NULL ? LIST_ENTRY(oldest, struct settle_slot, node)->tag : UINT64_MAX;
    uint64_t highest = 0;
    for (struct list *at = s->done.next; at != &s->done; at = next) {
        struct settle_slot *slot = LIST_ENTRY(at, struct settle_slot, node);
        next = at->next;
        if (slot->tag >= limit)
            continue;
        highest = slot->tag > highest ? slot->tag : highest;
        release(s, slot);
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
    struct list *first = list_first(list_empty(&s->nacked) ? &s->done : &s->nacked);
    if (first == NULL) {
        s->urgent = false;
        return 0;
    }
    struct settle_slot *slot = LIST_ENTRY(first, struct settle_slot, node);
    *out = (struct settle_frame){.tag = slot->tag, .verdict = (enum settle_verdict)slot->verdict};
    if (slot->verdict != SETTLE_ACK) {
        release(s, slot);
        return 1;
    }
    s->urgent = false;
    if (!s->covered && take_covered(s, out))
        return 1;
    if (!all)
        return 0;
    release(s, slot);
    return 1;
}

static void take_deferred(struct settle *s, struct settle_slot *slot, struct settle_frame *out)
{
    out->tag = slot->tag;
    slot->tag = 0;
    s->n_deferred--;
    move(slot, &s->free);
}

int settle_next_requeue(struct settle *s, bool singles, struct settle_frame *out)
{
    assert(s->n_done == 0);
    *out = (struct settle_frame){.multiple = true, .verdict = SETTLE_REQUEUE};
    for (struct list *at = s->held.next, *next; s->n_deferred > 0; at = next) {
        struct settle_slot *slot = LIST_ENTRY(at, struct settle_slot, node);
        next = at->next;
        if (!slot->held) {
            take_deferred(s, slot, out);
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
