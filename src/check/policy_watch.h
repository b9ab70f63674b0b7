/*
 * Judges from the daemon's attempts to read the intake's policies whether it knows them. Pure.
 *
 *                                                   the attempts have failed    they have failed
 *                                                   for less than 15 s          for longer
 *   the policies were seen within the last minute   POLICIES_SEEN               POLICIES_FADING
 *   they were not                                   POLICIES_AWAITED            POLICIES_UNSEEN
 *
 * The 15 s cover a short outage of the API, and RabbitMQ 3, which shows a new queue's policies only after up to 10 s. Policies that
 * were never seen get no such patience if the API cannot be asked at all. Age alone proves nothing, because many queues take turns
 * at the API.
 */
#ifndef HARBINGER_CHECK_POLICY_WATCH_H
#define HARBINGER_CHECK_POLICY_WATCH_H

#include "base/mono.h"
#include "io/amqp/queue_facts.h"

/* A zeroed one awaits the first attempt. A time of 0 means never. */
struct policy_watch {
    mono_t seen_at;
    mono_t failing_since; /* 0 if the latest attempt has succeeded */
    bool lacks_api;       /* at the latest attempt */
};

/* Each takes the time at which the attempt began. */
void policy_watch_saw(struct policy_watch *w, mono_t asked_at);
void policy_watch_missed(struct policy_watch *w, bool lacks_api, mono_t asked_at);

/* Call it while RabbitMQ or the queue is gone. That time does not count against the API. */
void policy_watch_excuse(struct policy_watch *w, mono_t now);
/* The queue has been deleted, so what was seen does not describe the next one. */
void policy_watch_forget(struct policy_watch *w, mono_t now);

enum policy_sight policy_watch_sight(const struct policy_watch *w, mono_t now);

#endif
