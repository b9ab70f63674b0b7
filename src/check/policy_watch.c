#include "check/policy_watch.h"

#define FRESH_FOR (60 * MONO_S)
#define PATIENCE  (15 * MONO_S)

void policy_watch_saw(struct policy_watch *w, mono_t asked_at)
{
    *w = (struct policy_watch){.seen_at = asked_at};
}

void policy_watch_missed(struct policy_watch *w, bool lacks_api, mono_t asked_at)
{
    w->lacks_api = lacks_api;
    if (w->failing_since == 0)
        w->failing_since = asked_at;
}

void policy_watch_excuse(struct policy_watch *w, mono_t now)
{
    if (w->failing_since != 0)
        w->failing_since = now;
}

void policy_watch_forget(struct policy_watch *w, mono_t now)
{
    w->seen_at = 0;
    policy_watch_excuse(w, now);
}

enum policy_sight policy_watch_sight(const struct policy_watch *w, mono_t now)
{
    bool fails = w->failing_since != 0, has_lasted = fails && now - w->failing_since >= PATIENCE;
    if (w->seen_at == 0)
        return has_lasted || w->lacks_api ? POLICIES_UNSEEN : POLICIES_AWAITED;
    if (!fails || now - w->seen_at < FRESH_FOR)
        return has_lasted ? POLICIES_FADING : POLICIES_SEEN;
    return has_lasted ? POLICIES_UNSEEN : POLICIES_AWAITED;
}
