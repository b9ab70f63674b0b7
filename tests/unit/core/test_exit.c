/* Every reason with every combination of facts. Each test states one rule about what may or must be chosen. */
#include "core/intake/exit.h"

#include "lib/testmain.h"

enum { N_BOOLEANS = 15, N_COMBINATIONS = 3 << N_BOOLEANS };

static struct exit_facts facts_of(unsigned n)
{
    struct exit_facts f = {.way = n >> N_BOOLEANS};
    bool *const booleans[N_BOOLEANS] = {
        &f.has_tag,    &f.is_spilled,  &f.drains,      &f.can_copy,      &f.is_unseen,
        &f.is_last,    &f.is_faithful, &f.shuns_marks, &f.expires,       &f.is_bounded,
        &f.is_counted, &f.is_spent,    &f.has_rule,    &f.is_cancelling, &f.is_overcounted};
    for (unsigned k = 0; k < N_BOOLEANS; k++)
        *booleans[k] = (n >> k) & 1;
    return f;
}

static void for_all(bool (*holds)(enum delivery_reason why, const struct exit_facts *f,
                                  enum delivery_exit exit))
{
    for (enum delivery_reason why = 0; why < END_N_REASONS; why++) {
        for (unsigned n = 0; n < N_COMBINATIONS; n++) {
            struct exit_facts f = facts_of(n);
            if (!holds(why, &f, exit_choose(why, &f)))
                ck_abort_msg("reason %d with the facts %#x takes exit %d", why, n,
                             exit_choose(why, &f));
        }
    }
}

#define RULE(name)                                                                 \
    static bool name##_holds(enum delivery_reason why, const struct exit_facts *f, \
                             enum delivery_exit exit);                             \
    START_TEST(name)                                                               \
    {                                                                              \
        for_all(name##_holds);                                                     \
    }                                                                              \
    END_TEST                                                                       \
    static bool name##_holds(enum delivery_reason why, const struct exit_facts *f, \
                             enum delivery_exit exit)

static bool is_copy(enum delivery_exit exit)
{
    return exit == EXIT_COPY || exit == EXIT_BARE_COPY;
}

static bool is_given(enum delivery_reason why)
{
    return why == END_GIVEN_BACK || why == END_GIVEN_AWAY;
}

/* A spent job starts first where it is, so it does not move to another replica. */
static bool stays_first(enum delivery_reason why, const struct exit_facts *f)
{
    return why == END_GIVEN_AWAY && f->is_counted && f->is_spent;
}

static bool may_be_replaced(const struct exit_facts *f)
{
    return f->is_spent && (!f->is_bounded || f->is_last) && f->way != WAY_BACK_REQUEUE;
}

static bool could_be_dropped(const struct exit_facts *f)
{
    return f->is_counted && may_be_replaced(f);
}

static bool is_rescued_from_its_worker(enum delivery_reason why, const struct exit_facts *f)
{
    return (why == END_RETURNED || why == END_NACKED) && !f->is_spilled && f->has_tag &&
           f->can_copy && f->is_overcounted && may_be_replaced(f);
}

RULE(only_a_job_that_is_done_or_purged_is_acked)
{
    return (exit == EXIT_ACK) == (why == END_DONE || (why == END_PURGED && f->has_tag));
}

RULE(only_the_intake_queue_discards_and_only_a_rejected_job)
{
    return (exit == EXIT_DISCARD) == (why == END_REJECTED && !f->is_spilled);
}

RULE(a_job_that_harbinger_has_spent_is_copied_when_its_worker_returns_it)
{
    return !is_rescued_from_its_worker(why, f) || exit == EXIT_COPY;
}

RULE(a_workers_reject_is_passed_on_as_one_and_waits_first_where_requeues_count)
{
    if (is_rescued_from_its_worker(why, f))
        return true;
    bool waits = why == END_RETURNED && f->is_counted && f->has_tag && !f->drains;
    return f->is_spilled ? exit != EXIT_REJECT
                         : (exit == EXIT_LATER) == waits &&
                               (exit == EXIT_REJECT) ==
                                   (why == END_RESTORED || (why == END_RETURNED && !waits));
}

RULE(a_copy_needs_a_tag_and_a_way)
{
    return !is_copy(exit) || (f->has_tag && f->can_copy);
}

RULE(a_job_of_the_intake_queue_is_copied_in_three_cases_unless_the_option_decides)
{
    if (f->is_spilled || !is_given(why) || !f->has_tag || !f->can_copy || stays_first(why, f))
        return f->is_spilled || why == END_STUCK || is_rescued_from_its_worker(why, f) ||
               !is_copy(exit);
    bool is_free = f->is_unseen && !f->has_rule && !f->expires && !f->is_bounded;
    bool differs_in_nothing = is_free && f->is_last && f->is_faithful;
    bool would_be_discarded = is_free && f->shuns_marks;
    switch (f->way) {
    case WAY_BACK_REQUEUE: return !is_copy(exit);
    case WAY_BACK_COPY:
        return is_copy(exit) == ((f->is_unseen && !f->has_rule) || could_be_dropped(f));
    default:
        return is_copy(exit) == (differs_in_nothing || would_be_discarded || could_be_dropped(f));
    }
}

RULE(a_stuck_job_is_copied_if_a_crash_could_drop_it_and_stays_otherwise)
{
    bool is_copied = f->has_tag && f->can_copy && could_be_dropped(f);
    return why != END_STUCK || exit == (is_copied ? EXIT_COPY : EXIT_KEEP);
}

RULE(a_copy_has_headers_only_if_it_has_something_to_carry)
{
    bool carries =
        !is_given(why) || f->is_spilled || !f->is_unseen || !f->is_faithful || f->expires;
    return !is_copy(exit) || (exit == EXIT_COPY) == carries;
}

RULE(a_spilled_job_goes_home_unless_it_is_done_and_waits_while_it_cannot)
{
    bool ends_at_home = why == END_REJECTED || why == END_RETURNED || why == END_NACKED ||
                        why == END_EXPIRED || why == END_RESTORED;
    bool goes =
        f->has_tag && (ends_at_home || (is_given(why) && f->can_copy && !stays_first(why, f)));
    bool goes_now = f->can_copy && (f->drains || !f->is_cancelling);
    return !f->is_spilled || why == END_STUCK ||
           (is_copy(exit) == (goes && goes_now) &&
            (exit == EXIT_LATER) == (goes && !goes_now && !f->drains));
}

RULE(a_job_stays_if_its_copy_is_needed_and_fails_or_if_another_replica_cannot_have_it_for_free)
{
    bool needs_copy = why == END_UNCOPIED || (why == END_GIVEN_BACK && !f->is_spilled &&
                                              !f->can_copy && could_be_dropped(f));
    if (why != END_GIVEN_AWAY)
        return why == END_STUCK || (exit == EXIT_KEEP) == (needs_copy && f->has_tag && !f->drains);
    return (exit == EXIT_KEEP) == (!f->has_tag || stays_first(why, f) ||
                                   (f->is_counted && exit_choose(END_GIVEN_BACK, f) == EXIT_NACK));
}

RULE(the_facts_that_the_intake_does_not_gather_change_nothing)
{
    struct exit_facts gathered = {.has_tag = f->has_tag,
                                  .is_spilled = f->is_spilled,
                                  .drains = f->drains,
                                  .can_copy = f->can_copy,
                                  .is_cancelling = f->is_cancelling,
                                  .is_counted = f->is_counted,
                                  .is_overcounted = f->is_overcounted};
    return exit_needs_way_back(why, &gathered) || exit == exit_choose(why, &gathered);
}

Suite *suite(void)
{
    const TTest *const tests[] = {
        only_a_job_that_is_done_or_purged_is_acked,
        only_the_intake_queue_discards_and_only_a_rejected_job,
        a_job_that_harbinger_has_spent_is_copied_when_its_worker_returns_it,
        a_workers_reject_is_passed_on_as_one_and_waits_first_where_requeues_count,
        a_copy_needs_a_tag_and_a_way,
        a_job_of_the_intake_queue_is_copied_in_three_cases_unless_the_option_decides,
        a_stuck_job_is_copied_if_a_crash_could_drop_it_and_stays_otherwise,
        a_copy_has_headers_only_if_it_has_something_to_carry,
        a_spilled_job_goes_home_unless_it_is_done_and_waits_while_it_cannot,
        a_job_stays_if_its_copy_is_needed_and_fails_or_if_another_replica_cannot_have_it_for_free,
        the_facts_that_the_intake_does_not_gather_change_nothing,
        NULL};
    return suite_of("exit", tests);
}
