/*
 * The history of a queue's slots: how many the workers are known to have, and how many of them sat idle while jobs waited.
 * Without it, an idle worker looks like one that has left. It also has the slots that the sidecar's short workers have *kept* for short jobs.
 *
 * The memory is fixed. A full history joins two shifts, which keeps the idle time and the lower number of slots. It prefers
 * old and short shifts with the same number of slots.
 */
#ifndef HARBINGER_CORE_WAITS_SLOT_HISTORY_H
#define HARBINGER_CORE_WAITS_SLOT_HISTORY_H

#include "base/mono.h"

#include <stddef.h>
#include <stdint.h>

enum { SLOT_HISTORY_SHIFTS = 128 };

/* It lasts until the next one begins. */
struct shift {
    mono_t begins_at;
    uint32_t slots;
    uint32_t kept; /* of those; it can be known although they are not */
    float idle;    /* a mean over its time */
};

/* All zero is an empty history. */
struct slot_history {
    struct shift shifts[SLOT_HISTORY_SHIFTS];
    size_t n;
};

/* The counts hold until the next call. */
void slot_history_note(struct slot_history *s, uint32_t slots, uint32_t idle, mono_t now);
void slot_history_note_kept(struct slot_history *s, uint32_t kept, mono_t now);

/* The least number of slots in this time; 0 if it begins before the history. */
uint32_t slot_history_slots(const struct slot_history *s, mono_t from, mono_t to);
/* The largest number of slots in this time; 0 if none is known. */
uint32_t slot_history_most(const struct slot_history *s, mono_t from, mono_t to);
/* Whether the number of slots has fallen in this time. */
bool slot_history_falls(const struct slot_history *s, mono_t from, mono_t to);
/* The most kept slots in this time. The first shift also stands for the time before it. */
uint32_t slot_history_kept(const struct slot_history *s, mono_t from, mono_t to);
/* The history of the other slots. */
struct slot_history slot_history_without_kept(const struct slot_history *s);
/* The idle time of all slots together, in nanoseconds. */
double slot_history_idle(const struct slot_history *s, mono_t from, mono_t to);

#endif
