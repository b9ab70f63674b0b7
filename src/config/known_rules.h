/*
 * The queue arguments and policy keys that Harbinger knows. It keeps such a rule, steps aside for it (step_aside.h), or
 * knows that the rule does not care who holds a job. Any other rule may act on the jobs that are ready in RabbitMQ, and
 * would then miss those that Harbinger holds. Pure.
 */
#ifndef HARBINGER_CONFIG_KNOWN_RULES_H
#define HARBINGER_CONFIG_KNOWN_RULES_H

#include "base/text.h"
#include "config/conf.h"

/* An argument without the prefix "x-" counts as known: it is the application's own, and RabbitMQ only stores it. */
bool known_argument(struct text name);
bool known_policy_key(struct text name);

/* A federated queue fetches jobs from its upstream for as long as one of its consumers has room. These keys do not count
 * as known, so that intake.ignore_rules applies to them. */
static inline bool policy_key_federates(const char *key)
{
    return strstr(key, "federation-upstream") == key;
}

/* Whether intake.ignore_rules has this name. The prefix "x-" is optional on both sides, so one entry covers an
 * argument and the policy key with the same meaning. */
bool known_by_option(const struct conf *conf, struct text name);

/* Whether the operator says that no policy applies to the intake. A policy that Harbinger sees counts all the same. */
static inline bool policies_are_waived(const struct conf *conf)
{
    return known_by_option(conf, text_of("policies"));
}

#endif
