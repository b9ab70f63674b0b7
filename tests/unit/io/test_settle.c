#include "io/amqp/settle.h"

#include "base/rng.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

/*
 * Scripts: dN delivery N comes; aN ack, nN nack, qN requeue; ! send what is gathered, . but for
 * acks that are newer than a held delivery.
 * Output: aN one ack, AN a multiple ack up to N, nN, qN; ? a stale settlement; f full
 */
static void run(const char *text, const char *expected)
{
    struct settle s;
    struct delivery_id id[16] = {0};
    char out[256] = "";
    settle_init(&s, 6);
    for (const char *p = text; *p != '\0'; p++) {
        struct settle_frame f;
        size_t n = strlen(out);
        if (*p == ' ')
            continue;
        char op = *p;
        if (op == '!' || op == '.') {
            while (settle_next(&s, op == '!', &f) == 1) {
                char what = f.verdict == SETTLE_NACK      ? 'n'
                            : f.verdict == SETTLE_REQUEUE ? 'q'
                            : f.multiple                  ? 'A'
                                                          : 'a';
                n = strlen(out);
                snprintf(out + n, sizeof out - n, "%c%u ", what, (unsigned)f.tag);
            }
            continue;
        }
        unsigned tag = (unsigned)(*++p - '0');
        enum settle_verdict verdict = op == 'a'   ? SETTLE_ACK
                                      : op == 'n' ? SETTLE_NACK
                                                  : SETTLE_REQUEUE;
        if (op == 'd' && settle_add(&s, tag, &id[tag]) == SETTLE_FULL)
            snprintf(out + n, sizeof out - n, "f ");
        else if (op != 'd' && settle_decide(&s, id[tag], verdict) == SETTLE_STALE)
            snprintf(out + n, sizeof out - n, "? ");
    }
    ck_assert_msg(strcmp(out, expected) == 0, "%s\n  gave %s\n  not  %s", text, out, expected);
    settle_fini(&s);
}

/* Acks without a gap from the oldest on become one. */
START_TEST(acks_without_a_gap_are_one)
{
    run("d1d2d3 a1a2a3 !", "A3 ");
    run("d1d2d3 a3a2a1 !", "A3 ");
    run("d1d2d3d4 a1a2a4 !", "A2 a4 ");
    run("d1d2 a1! a2!", "A1 A2 ");
}
END_TEST

/* A held delivery is never covered by another's ack. */
START_TEST(a_held_delivery_is_never_covered)
{
    run("d1d2d3 a2a3 ! a1!", "a2 a3 A1 ");
    run("d1d2d3d4 a4 ! a2 ! a1 ! a3 !", "a4 a2 A1 A3 ");
}
END_TEST

/* Acks that wait for older ones go with them; nacks wait for nobody. */
START_TEST(acks_may_wait_for_older_ones)
{
    run("d1d2d3 a2a3 . a1 .", "A3 ");
    run("d1d2d3d4 a1a3 . a4 . !", "A1 a3 a4 ");
    run("d1d2d3d4 a3 n4 q2 . a1 .", "n4 q2 A3 ");
}
END_TEST

/* Nacks keep their order, and go before the multiple ack that would cover them. */
START_TEST(nacks_go_first)
{
    run("d1d2d3 a1 n2 a3 !", "n2 A3 ");
    run("d1d2d3 q3 a1 n2 !", "q3 n2 A1 ");
}
END_TEST

/* Settling twice, or what was never there, is stale; slots are used again only after sending. */
START_TEST(twice_is_stale)
{
    run("d1 a1a1n1 ! a1", "? ? A1 ? ");
    run("d1 a2", "? ");
    run("d1d2d3d4d5d6d7 a1 d7 ! d8 a8 !", "f f A1 a8 ");
}
END_TEST

/* ---- against the broker's view ---- */

enum { WINDOW = 40, ROUNDS = 4000 };

/* What the broker and the owner think of each delivery. The broker closes the channel over an ack
 * of a tag that is not unacked, `multiple` included. */
struct broker {
    bool unacked[ROUNDS + 1], held[ROUNDS + 1];
    struct delivery_id id[ROUNDS + 1];
    uint64_t last;
    unsigned n_unacked;
};

static void broker_takes(struct broker *b, const struct settle_frame *f)
{
    ck_assert_msg(f->tag >= 1 && f->tag <= b->last && b->unacked[f->tag],
                  "tag %llu is settled already", (unsigned long long)f->tag);
    for (uint64_t tag = f->multiple ? 1 : f->tag; tag <= f->tag; tag++) {
        if (!b->unacked[tag])
            continue;
        ck_assert_msg(!b->held[tag], "tag %llu is still held", (unsigned long long)tag);
        b->unacked[tag] = false;
        b->n_unacked--;
    }
}

static void flush(struct settle *s, struct broker *b, bool all)
{
    struct settle_frame f;
    while (settle_next(s, all, &f) == 1)
        broker_takes(b, &f);
}

/* One of the held ones, by chance. */
static void settle_any(struct settle *s, struct broker *b, struct rng *rng)
{
    uint64_t first = b->last > 4 * WINDOW ? b->last - 4 * WINDOW : 1;
    uint64_t tag = first + rng_next(rng) % (b->last - first + 1);
    while (tag <= b->last && !b->held[tag])
        tag++;
    if (tag > b->last)
        return;
    uint64_t dice = rng_next(rng) % 20;
    enum settle_verdict verdict = dice == 0 ? SETTLE_NACK : dice == 1 ? SETTLE_REQUEUE : SETTLE_ACK;
    ck_assert_int_eq(settle_decide(s, b->id[tag], verdict), 0);
    b->held[tag] = false;
}

static void come_or_settle(struct settle *s, struct broker *b, struct rng *rng)
{
    uint64_t dice = rng_next(rng) % 8;
    if (dice < 3 && b->n_unacked < WINDOW) {
        b->last++;
        ck_assert_int_eq(settle_add(s, b->last, &b->id[b->last]), 0);
        b->unacked[b->last] = b->held[b->last] = true;
        b->n_unacked++;
    } else if (dice < 7 && b->last > 0) {
        settle_any(s, b, rng);
    } else {
        flush(s, b, rng_next(rng) % 2 == 0);
    }
}

static void settle_in_any_order(uint64_t seed)
{
    static struct broker b;
    struct rng rng = {.state = seed};
    struct settle s;
    b = (struct broker){0};
    settle_init(&s, WINDOW);
    while (b.last < ROUNDS)
        come_or_settle(&s, &b, &rng);
    for (uint64_t tag = 1; tag <= b.last; tag++) {
        if (!b.held[tag])
            continue;
        ck_assert_int_eq(settle_decide(&s, b.id[tag], SETTLE_ACK), 0);
        b.held[tag] = false;
    }
    flush(&s, &b, true);
    ck_assert_uint_eq(b.n_unacked, 0);
    settle_fini(&s);
}

/* In whatever order deliveries are settled, no frame names a tag that the broker has settled, and
 * none covers one that is held. */
START_TEST(settling_in_any_order_is_never_refused)
{
    for (uint64_t seed = 1; seed <= 20; seed++)
        settle_in_any_order(seed);
}
END_TEST

/* An id of before the channel went fits no delivery of after it, though slots and tags are the same. */
START_TEST(an_id_outlives_nothing)
{
    struct settle s;
    struct delivery_id old, new;
    settle_init(&s, 1);
    ck_assert_int_eq(settle_add(&s, 1, &old), 0);
    settle_reset(&s);
    ck_assert(!settle_holds(&s, old));
    ck_assert_int_eq(settle_add(&s, 1, &new), 0);
    ck_assert(!settle_holds(&s, old) && settle_holds(&s, new));
    ck_assert_int_eq(settle_decide(&s, old, SETTLE_ACK), SETTLE_STALE);
    ck_assert_int_eq(settle_decide(&s, new, SETTLE_ACK), 0);
    settle_fini(&s);
}
END_TEST

START_TEST(each_source_with_unacked_deliveries_counts_once)
{
    static const uint32_t sources[] = {7, 0, 7, 3};
    struct settle s;
    struct delivery_id id;
    struct settle_frame frame;
    settle_init(&s, 4);
    ck_assert_uint_eq(settle_unacked_sources(&s), 0);
    for (uint64_t k = 0; k < 4; k++) {
        ck_assert_int_eq(settle_add(&s, k + 1, &id), 0);
        settle_set_source(&s, id, sources[k]);
    }
    ck_assert_int_eq(settle_decide(&s, id, SETTLE_ACK), 0);
    ck_assert_uint_eq(settle_unacked_sources(&s), 3);
    ck_assert_int_eq(settle_next(&s, true, &frame), 1);
    ck_assert_uint_eq(settle_unacked_sources(&s), 2);
    settle_fini(&s);
}
END_TEST

struct told {
    struct settle *s;
    struct delivery_id *id; /* settled when its owner is told of */
    char text[64];
};

static bool tell(void *ctx, void *owner, mono_t since)
{
    struct told *t = ctx;
    size_t n = strlen(t->text), number = (size_t)((struct delivery_id *)owner - t->id);
    snprintf(t->text + n, sizeof t->text - n, "%zu@%d ", number, (int)since);
    ck_assert_int_eq(settle_decide(t->s, t->id[number], SETTLE_REQUEUE), 0);
    return number != 3;
}

/* Those that have an owner are told of, the oldest first, and may be settled on the way. */
START_TEST(owners_are_told_of_what_is_held)
{
    struct settle s;
    struct delivery_id id[6];
    struct told t = {&s, id, ""};
    settle_init(&s, 6);
    for (int i = 0; i < 6; i++) {
        ck_assert_int_eq(settle_add(&s, (uint64_t)i + 1, &id[i]), 0);
        if (i != 1)
            settle_own(&s, id[i], &id[i], 10 * i);
    }
    ck_assert_int_eq(settle_decide(&s, id[0], SETTLE_ACK), 0);
    settle_each(&s, tell, &t);
    ck_assert_str_eq(t.text, "2@20 3@30 ");
    ck_assert_uint_eq(s.n_held, 3);
    settle_fini(&s);
}
END_TEST

/* 1, 2, 4 and 6 are requeued, 3 is at a worker, and 5 is done. */
START_TEST(deferred_requeues_become_one_nack_where_nothing_older_is_held)
{
    struct settle s;
    struct delivery_id id[7];
    struct settle_frame f;
    settle_init(&s, 6);
    for (uint64_t tag = 1; tag <= 6; tag++) {
        ck_assert_int_eq(settle_add(&s, tag, &id[tag]), 0);
        if (tag != 3 && tag != 5)
            ck_assert_int_eq(settle_defer_requeue(&s, id[tag]), 0);
    }
    ck_assert_int_eq(settle_decide(&s, id[1], SETTLE_ACK), SETTLE_STALE);
    ck_assert_int_eq(settle_decide(&s, id[5], SETTLE_ACK), 0);
    ck_assert_uint_eq(settle_unacked(&s), 6);
    ck_assert(settle_next(&s, true, &f) == 1 && f.tag == 5 && !f.multiple);
    ck_assert_int_eq(settle_next_requeue(&s, 0, false, &f), 0);
    ck_assert(settle_next_requeue(&s, 1, false, &f) == 1 && f.tag == 1 && f.multiple);
    ck_assert(settle_next_requeue(&s, 6, false, &f) == 1 && f.tag == 2 && f.multiple);
    ck_assert_int_eq(settle_next_requeue(&s, 6, false, &f), 0);
    ck_assert(settle_next_requeue(&s, 6, true, &f) == 1 && f.tag == 4 && !f.multiple);
    ck_assert_int_eq(settle_decide(&s, id[3], SETTLE_ACK), 0);
    ck_assert(settle_next(&s, true, &f) == 1 && f.tag == 3 && f.verdict == SETTLE_ACK);
    ck_assert(settle_next_requeue(&s, 6, false, &f) == 1 && f.tag == 6 &&
              f.verdict == SETTLE_REQUEUE);
    ck_assert_uint_eq(settle_unacked(&s), 0);
    settle_fini(&s);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {deferred_requeues_become_one_nack_where_nothing_older_is_held,
                                  acks_without_a_gap_are_one,
                                  a_held_delivery_is_never_covered,
                                  acks_may_wait_for_older_ones,
                                  nacks_go_first,
                                  twice_is_stale,
                                  settling_in_any_order_is_never_refused,
                                  an_id_outlives_nothing,
                                  each_source_with_unacked_deliveries_counts_once,
                                  owners_are_told_of_what_is_held,
                                  NULL};
    return suite_of("settle", tests);
}
