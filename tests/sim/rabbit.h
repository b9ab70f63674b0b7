/*
 * A model of RabbitMQ with one queue, or with an intake and a work queue. Each of its quirks has a test against a real node, in the suite `peer`:
 *
 *   quirk                                                      test in test_quirks.py
 *   consumers with room are served in turn, up to a prefetch   consumers_are_served_in_turn_up_to_their_prefetch
 *   a new subscription gets its whole prefetch                 a_new_subscription_gets_its_whole_prefetch
 *   a nack or a closed connection marks a job, a copy does     a_return_marks_a_job_and_a_copy_joins_the_tail
 *     not, and the copy joins the tail
 *   a passive declare counts ready jobs, and a new consumer    a_question_shows_a_new_consumer_at_once
 *   a quorum queue counts a cancelled consumer and a           a_quorum_queue_counts_whoever_has_unacked_jobs
 *     basic.get while they have unacked jobs
 *   a quorum queue marks a delivery that crosses a cancel      a_quorum_queue_marks_what_crosses_a_cancel
 *   an auto-delete queue ends with its last consumer, and a    an_auto_delete_queue_ends_with_its_last_consumer
 *     passive declare does not show that it will
 *   a basic.get renews x-expires, and so does a passive        a_question_renews_an_expiring_classic_queue
 *     declare of a classic queue
 *   an exclusive consumer tolerates no other                   an_exclusive_consumer_tolerates_no_other
 *   an alarm blocks only connections that publish              an_alarm_blocks_only_publishers
 *   a full queue may refuse a copy                             a_full_queue_refuses_a_copy
 *   returned jobs come first, and a quorum queue has them in   returned_jobs_come_first_and_only_a_classic_queue_sorts_them
 *     the order of their returns
 *   a quorum queue drops a job beyond its delivery limit       a_quorum_queue_counts_returns_and_drops_a_job_beyond_its_limit
 *   a length limit counts ready jobs, also requeued ones       a_length_limit_counts_only_ready_jobs_and_drops_a_requeued_one_first
 *   a requeue does not restart the TTL                         a_requeued_job_keeps_its_deadline
 *   a consumer with a low priority gets only the overflow      a_low_priority_consumer_gets_what_the_others_have_no_room_for
 *   a classic queue serves its highest priority first          a_classic_queue_serves_its_highest_priority_first
 *   it delivers an expired job that has jumped to its head     a_classic_queue_delivers_an_expired_job_that_has_jumped_ahead
 *   a quorum queue serves its oldest job after two high ones   a_quorum_queue_serves_its_oldest_job_after_two_high_ones
 *   a full queue refuses a dead letter without telling anybody a_full_queue_refuses_a_dead_letter_silently
 *
 *   quirk                                                      test in test_cluster_quirks.py
 *   a quorum queue counts the consumers of a dead node         a_dead_nodes_consumers_count_until_it_is_back
 *   a quorum queue keeps the jobs of a cancelled               a_dead_node_strands_the_jobs_of_a_cancelled_consumer
 *     subscription when its node dies
 *   a quorum queue that cannot be reached answers with zeros   an_unreachable_quorum_queue_answers_with_zeros
 *   a quorum queue takes back the jobs of a consumer whose     a_partition_returns_jobs_without_telling_their_consumer
 *     node is parted from it, and does not tell the consumer
 *   settlements from a parted node are lost, and a channel     a_partition_swallows_the_requeue_of_a_cancelled_consumer
 *     without an active subscription then strands its jobs
 *
 * The model follows RabbitMQ 4.2. It releases stranded jobs after 3 s; RabbitMQ does so at the next election. It leaves
 * out single active consumers. The consumer timeout and a queue that does not respond have no test here, because
 * the suites with a daemon meet them, as they do returned publishes. Only the intake can expire, fall silent or be parted.
 */
#ifndef HARBINGER_TESTS_SIM_RABBIT_H
#define HARBINGER_TESTS_SIM_RABBIT_H

#include "sim/world.h"

enum settlement { SETTLES_ACK, SETTLES_DISCARD, SETTLES_REQUEUE };
enum { SETTLES_MULTIPLE = 4, SETTLES_BUFFERED = 8 };

/* Frames, for session_up. */
handler rabbit_on_call;    /* a method that changes nothing in the model */
handler rabbit_on_consume; /* of a taker */
handler rabbit_on_cancel;  /* of a taker */
handler rabbit_on_publish; /* of a content */
handler rabbit_on_get, rabbit_on_ask;
/* `how` is a settlement, perhaps with SETTLES_MULTIPLE. */
void rabbit_send_settlement(struct world *w, struct session *s, uint32_t tag, uint32_t how);
void rabbit_send_close(struct world *w, struct session *s);

/* As far as a daemon can tell. */
static inline bool may_be_quorum(const struct rabbit *q)
{
    return q->is_quorum || q->hides_arguments;
}

static inline bool shows_limits(const struct rabbit *q)
{
    return !q->hides_arguments && !q->has_policy;
}

static inline bool drops_jobs(const struct rabbit *q)
{
    return q->ttl > 0 || q->max_length > 0;
}

/* Every name and every exchange leads to the intake, except those of the work queue, the short queue and the marker. */
struct rabbit *rabbit_named(struct world *w, struct text name);
struct rabbit *rabbit_route(struct world *w, const struct content *c);
/* Returns whether the queue has taken the message. */
bool rabbit_publish(struct world *w, struct rabbit *q, struct task *t, const struct content *c);
void rabbit_dispatch(struct world *w);
/* RabbitMQ closes a daemon's channel. */
void rabbit_close(struct world *w, struct session *s, uint16_t code);
/* The connection has ended. */
void rabbit_drop(struct world *w, struct connection *c);
/* The queue takes back what the active subscriptions from this replica's node have, and does not tell them. */
void rabbit_suspect(struct world *w, const struct replica *r);
unsigned rabbit_n_active(const struct rabbit *q);
/* Applies the TTL, the consumer timeout and x-expires. */
void rabbit_tick(struct world *w);

#endif
