/* What the tests of our AMQP client against a live RabbitMQ share. HARBINGER_TEST_AMQP is its
 * address, HARBINGER_TEST_NODE_DIR the node's folder; scripts/lab/with-rabbit sets both. */
#ifndef HARBINGER_TESTS_AMQP_RIG_H
#define HARBINGER_TESTS_AMQP_RIG_H

#include "io/amqp/consumer.h"
#include "io/amqp/link.h"
#include "io/amqp/publisher.h"
#include "io/amqp/topology.h"
#include "lib/testmain.h"
#include "live.h"

#include <event2/event.h>

#include <stdint.h>
#include <sys/types.h>

enum { MOST = 5000 };

/* Everything that one test may hold; callbacks count. */
struct rig {
    struct event_base *base;
    struct link *link;
    struct consumer *consumer;
    struct publisher *publisher;
    struct topology *topology;

    int n_link_up, n_link_down, n_stopped;
    struct loss link_why;

    bool in_order;                /* of the consumer's options */
    bool one_by_one;              /* of the publisher's */
    enum loss_kind lost_as[MOST]; /* by cookie */
    int n_consumer_up, n_consumer_down, n_deliveries;
    struct loss consumer_why;
    struct delivery_id ids[MOST];
    bool redelivered[MOST];
    struct message *messages[MOST];

    int n_publisher_up, n_publisher_down;
    struct loss publisher_why;
    int n_confirmed, n_returned, n_nacked, n_lost;
    uint16_t return_code;
    uintptr_t returned;      /* the last one */
    uintptr_t settled[MOST]; /* cookies in the order of their callbacks */
    int n_settled;

    int n_reports;
    enum topology_result result;
    char problems[2000], notes[2000];
    char warnings[1024];
    struct queue_facts facts[8]; /* by object */

    int password_bytes;
    bool free_in_callback;
};

extern const struct log_sink rig_sink;
extern int rig_up_lines; /* in the log, about consumers */

/* The address of RabbitMQ, and its process. */
const char *broker(void);
pid_t broker_pid(void);
/* SIGSTOP, and it does stand still then. */
void stop_broker(pid_t pid);

/* One short turn of the loop; true. */
bool tick(struct rig *r);
void run_for(struct rig *r, int ms);

/* The loop runs until `what` holds, at most 20 s. */
#define WAIT_UNTIL(r, what)                                 \
    do {                                                    \
        int left_ = 1000;                                   \
        while (!(what) && left_-- > 0 && tick(r))           \
            ;                                               \
        ck_assert_msg((what), "waited in vain for " #what); \
    } while (0)

struct rig *rig_new(void);
/* With a link to RabbitMQ that is up, and stays so while the loop stands still for rabbitmqctl. */
struct rig *rig_up(void);
/* The same for tests of heartbeats: without any for twice this long, either side ends it. */
struct rig *rig_beating(int heartbeat_s);
void rig_free(struct rig *r);

/* As link_new; not started. A link that a test makes itself counts with these callbacks. */
int new_link(struct rig *r, const char *uri);
void on_link_up(void *ctx);
void on_link_down(void *ctx, const struct loss *why);
void on_stopped(void *ctx);

/* Waits for the report. */
void run_topology(struct rig *r, enum topology_mode mode, const struct topology_object *o,
                  size_t n);
void make_queue(struct rig *r, const char *name);

void new_publisher(struct rig *r, uint32_t window, mono_t confirm_timeout_for);
/* These two wait until it is up. */
void start_publisher(struct rig *r, uint32_t window);
void start_consumer(struct rig *r, const char *queue, uint16_t prefetch);

extern const char plain_props[4]; /* 3 bytes and an end: delivery mode 2 */

/* To a queue, "hello". As publisher_publish. */
int try_publish(struct rig *r, const char *queue, struct text props, uintptr_t cookie);
void publish(struct rig *r, const char *queue, uintptr_t cookie);

/* The tests, a file each. */
TCase *link_case(void);
TCase *publisher_case(void);
TCase *copier_case(void);
TCase *consumer_case(void);
TCase *topology_case(void);

#endif
