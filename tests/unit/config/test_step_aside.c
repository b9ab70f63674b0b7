/* The rules of a queue for which `backend: proxy` steps aside. */
#include "config/step_aside.h"

#include "base/compiler.h"
#include "lib/testmain.h"

#include <string.h>

static const struct {
    struct queue_facts facts;
    unsigned major;
    const char *reason; /* a part of it; NULL if Harbinger keeps the rules */
} queues[] = {
    {{.type = TOPOLOGY_UNKNOWN}, 0, NULL},
    {{.type = TOPOLOGY_QUORUM}, 4, NULL},
    {{.type = TOPOLOGY_STREAM}, 4, "stream"},
    {{.exclusive = true}, 4, "exclusive"},
    {{.single_active = true}, 4, "single active"},
    {{.auto_delete = true}, 4, "auto-delete"},
    {{.has_delivery_limit = true, .delivery_limit = 0}, 4, "delivery limit"},
    {{.has_delivery_limit = true, .delivery_limit = 2}, 4, "delivery limit"},
    {{.has_delivery_limit = true, .delivery_limit = 3}, 4, NULL},
    {{.has_delivery_limit = true, .delivery_limit = -1}, 4, NULL},
    {{.has_delivery_limit = true, .delivery_limit = -1}, 3, "delivery limit"},
    {{.message_ttl_ms = {true, 0}}, 4, "TTL"},
    {{.max_length = {true, 0}}, 4, "length"},
    {{.max_length_bytes = {true, 0}}, 4, "length"},
    {{.message_ttl_ms = {true, 1}, .max_length = {true, 1}, .max_priority = 9}, 4, NULL},
};

START_TEST(each_rule_has_its_reason)
{
    for (size_t i = 0; i < ARRAY_SIZE(queues); i++) {
        struct server_version v = {.major = queues[i].major};
        const char *got = queue_unkept_rule(&queues[i].facts, v), *wanted = queues[i].reason;
        ck_assert_msg(wanted == NULL ? got == NULL : got != NULL && strstr(got, wanted) != NULL,
                      "queue %zu: %s", i, got != NULL ? got : "no reason");
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_rule_has_its_reason, NULL};
    return suite_of("step_aside", tests);
}
