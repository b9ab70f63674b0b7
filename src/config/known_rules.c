#include "config/known_rules.h"

#include "base/compiler.h"

/* The names are those of policies; an argument has "x-" in front. A final '*' matches any rest. */
static const char *const known[] = {
    /* Harbinger keeps these rules, or steps aside for them. */
    "consumer-timeout",
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "dead-letter-strategy",
    "delayed-retry-max",
    "delayed-retry-min",
    "delayed-retry-type",
    "delivery-limit",
    "expires",
    "max-length",
    "max-length-bytes",
    "max-priority",
    "message-ttl",
    "overflow",
    "queue-type",
    "single-active-consumer",

    /* These say where and how RabbitMQ stores or replicates the queue. */
    "consumer-disconnected-timeout",
    "ha-*",
    "max-in-memory-bytes",
    "max-in-memory-length",
    "queue-leader-locator",
    "queue-master-locator",
    "queue-mode",
    "queue-version",
    "quorum-initial-group-size",
    "quorum-target-group-size",
    "target-group-size",

    /* These are for streams and exchanges. A broad policy matches other queues too, which ignore them. */
    "alternate-exchange",
    "initial-cluster-size",
    "max-age",
    "routing-key",
    "shards-per-node",
    "stream-filter-size-bytes",
    "stream-max-segment-size-bytes",

    /* These are for messages, exchanges and consumers. Clients also put them on queues, which ignore them. */
    "cancel-on-ha-failover",
    "delay",
    "delayed-type",
    "match",
    "priority",
};

static bool begins_with(struct text t, const char *start, size_t n)
{
    return t.n >= n && memcmp(t.p, start, n) == 0;
}

static struct text without_prefix(struct text name)
{
    return begins_with(name, "x-", 2) ? (struct text){name.p + 2, name.n - 2} : name;
}

bool known_policy_key(struct text name)
{
    for (size_t i = 0; i < ARRAY_SIZE(known); i++) {
        struct text entry = text_of(known[i]);
        if (entry.p[entry.n - 1] == '*' ? begins_with(name, entry.p, entry.n - 1)
                                        : text_equal(name, entry))
            return true;
    }
    return false;
}

bool known_argument(struct text name)
{
    return !begins_with(name, "x-", 2) || known_policy_key(without_prefix(name));
}

bool known_by_option(const struct conf *conf, struct text name)
{
    const struct conf_texts *ignored = &conf->intake.ignore_rules;
    for (size_t i = 0; i < ignored->n; i++)
        if (text_equal(without_prefix(name), without_prefix(text_of(ignored->v[i]))))
            return true;
    return false;
}
