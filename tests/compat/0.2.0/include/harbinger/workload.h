/*
 * What a predictor knows of the work as a whole, for orders that weigh a message's wait against its
 * size: what messages of a given estimate turn out to cost, which are the large ones that hold a
 * given share of all work, and whether the estimates order the work at all.
 *
 * Estimates are looked at by class: class 0 below 1 ms, class b from 1.5^(b-1) to 1.5^b ms, the
 * last one open. It belongs to its predictor, changes as that learns, and is part of its snapshot.
 */
#ifndef HARBINGER_WORKLOAD_H
#define HARBINGER_WORKLOAD_H

#ifndef HB_API
#define HB_API __attribute__((visibility("default")))
#endif

enum { HB_SIZE_CLASSES = 64 };

/* Of a duration or an estimate; anything that is not a number above 0 is of class 0. */
HB_API unsigned hb_size_class(double ms);

/* Where a class begins, in ms. */
HB_API double hb_size_class_from(unsigned size_class);

struct hb_workload;

/* In all of these NULL is a workload whose estimates are true, and which has no large messages. */

/* The mean true duration, in ms, of messages that were estimated so at ingress; above 0. */
HB_API double hb_workload_cost_ms(const struct hb_workload *w, double estimate_ms);

/* The messages of this class and above are the large ones: together they hold at least the share of
 * the work that stays in the order of arrival. HB_SIZE_CLASSES: none. */
HB_API unsigned hb_workload_cap(const struct hb_workload *w);

/* 0: estimates say nothing about durations, so no message should overtake another; 1: they do. */
HB_API double hb_workload_dial(const struct hb_workload *w);

#endif
