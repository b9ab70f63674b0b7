#include "amqp_rig.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int rig_up_lines;

static void log_line(void *ctx, enum log_level level, const char *event, const char *fields)
{
    (void)ctx;
    rig_up_lines += strcmp(event, "consumer.up") == 0;
    fprintf(stderr, "# %s %s %s\n", log_level_name(level), event, fields);
}

const struct log_sink rig_sink = {.write = log_line, .level = LOG_INFO};

const char *broker(void)
{
    const char *uri = getenv("HARBINGER_TEST_AMQP");
    ck_assert_ptr_nonnull(uri);
    return uri;
}

bool tick(struct rig *r)
{
    struct timeval tv = {0, 20000};
    event_base_loopexit(r->base, &tv);
    event_base_dispatch(r->base);
    return true;
}

void run_for(struct rig *r, int ms)
{
    for (; ms > 0; ms -= 20)
        tick(r);
}

pid_t broker_pid(void)
{
    char path[300];
    int pid = 0;
    snprintf(path, sizeof path, "%s/broker.pid", getenv("HARBINGER_TEST_NODE_DIR"));
    FILE *f = fopen(path, "r");
    ck_assert_ptr_nonnull(f);
    ck_assert_int_eq(fscanf(f, "%d", &pid), 1);
    fclose(f);
    return pid;
}

void stop_broker(pid_t pid)
{
    char path[40], state = 0;
    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    ck_assert_int_eq(kill(pid, SIGSTOP), 0);
    while (state != 'T') {
        FILE *f = fopen(path, "r");
        ck_assert_ptr_nonnull(f);
        ck_assert_int_eq(fscanf(f, "%*d (%*[^)]) %c", &state), 1);
        fclose(f);
    }
}

/* Callbacks. */

void on_link_up(void *ctx)
{
    ((struct rig *)ctx)->n_link_up++;
}

void on_link_down(void *ctx, const struct loss *why)
{
    struct rig *r = ctx;
    r->n_link_down++;
    r->link_why = *why;
}

void on_stopped(void *ctx)
{
    ((struct rig *)ctx)->n_stopped++;
}

static void on_delivery(void *ctx, struct delivery_id id, bool redelivered, struct message *m)
{
    struct rig *r = ctx;
    ck_assert_int_lt(r->n_deliveries, MOST);
    r->ids[r->n_deliveries] = id;
    r->redelivered[r->n_deliveries] = redelivered;
    r->messages[r->n_deliveries++] = m;
}

static void on_consumer_up(void *ctx)
{
    ((struct rig *)ctx)->n_consumer_up++;
}

static void on_consumer_down(void *ctx, const struct loss *why)
{
    struct rig *r = ctx;
    r->n_consumer_down++;
    r->consumer_why = *why;
    if (r->free_in_callback) {
        consumer_free(r->consumer);
        r->consumer = NULL;
    }
}

static void settled(struct rig *r, void *cookie)
{
    ck_assert_int_lt(r->n_settled, MOST);
    r->settled[r->n_settled++] = (uintptr_t)cookie;
}

static void on_confirmed(void *ctx, void *cookie)
{
    struct rig *r = ctx;
    r->n_confirmed++;
    settled(r, cookie);
}

static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct rig *r = ctx;
    (void)why;
    r->n_returned++;
    r->return_code = code;
    r->returned = (uintptr_t)cookie;
    settled(r, cookie);
}

static void on_nacked(void *ctx, void *cookie)
{
    struct rig *r = ctx;
    r->n_nacked++;
    settled(r, cookie);
}

static void on_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct rig *r = ctx;
    r->lost_as[(uintptr_t)cookie] = why->kind;
    r->n_lost++;
    settled(r, cookie);
    if (r->free_in_callback) {
        publisher_free(r->publisher);
        consumer_free(r->consumer); /* the link goes last */
        r->publisher = NULL;
        r->consumer = NULL;
        link_free(r->link);
        r->link = NULL;
    }
}

static void on_publisher_up(void *ctx)
{
    ((struct rig *)ctx)->n_publisher_up++;
}

static void on_publisher_down(void *ctx, const struct loss *why)
{
    struct rig *r = ctx;
    r->n_publisher_down++;
    r->publisher_why = *why;
}

static void on_report(void *ctx, const struct topology_report *report)
{
    struct rig *r = ctx;
    r->n_reports++;
    r->result = report->result;
    snprintf(r->problems, sizeof r->problems, "%s", report->problems);
    snprintf(r->notes, sizeof r->notes, "%s", report->notes);
    snprintf(r->warnings, sizeof r->warnings, "%s", report->warnings);
    topology_free(r->topology);
    r->topology = NULL;
}

/* Making and ending. */

int new_link(struct rig *r, const char *uri)
{
    struct link_options options = {
        .name = "test",
        .instance = "1",
        .uris = &uri,
        .n_uris = 1,
        .backoff_min_for = 20 * MONO_MS,
        .refused_backoff_for = 10 * MONO_S,
        .seed = 1,
        .on_up = on_link_up,
        .on_down = on_link_down,
        .on_stopped = on_stopped,
        .ctx = r,
    };
    struct err e;
    return link_new(r->base, &rig_sink, &options, &r->link, &e);
}

struct rig *rig_new(void)
{
    struct rig *r = calloc(1, sizeof *r);
    ck_assert_ptr_nonnull(r);
    r->base = event_base_new();
    ck_assert_ptr_nonnull(r->base);
    return r;
}

struct rig *rig_beating(int heartbeat_s)
{
    struct rig *r = rig_new();
    char uri[200];
    snprintf(uri, sizeof uri, "%s?heartbeat=%d", broker(), heartbeat_s);
    ck_assert_int_eq(new_link(r, uri), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    return r;
}

struct rig *rig_up(void)
{
    return rig_beating(60);
}

void rig_free(struct rig *r)
{
    for (int i = 0; i < r->n_deliveries; i++)
        message_free(r->messages[i]);
    topology_free(r->topology);
    consumer_free(r->consumer);
    publisher_free(r->publisher);
    if (r->link != NULL) {
        link_stop(r->link);
        WAIT_UNTIL(r, r->n_stopped == 1);
        ck_assert(link_is_stopped(r->link));
    }
    link_free(r->link);
    event_base_free(r->base);
    free(r);
}

void run_topology(struct rig *r, enum topology_mode mode, const struct topology_object *o, size_t n)
{
    struct topology_job job = {
        .mode = mode, .objects = o, .n_objects = n, .facts = r->facts, .done = on_report, .ctx = r};
    ck_assert_uint_le(n, ARRAY_SIZE(r->facts));
    int before = r->n_reports;
    ck_assert_int_eq(topology_run(r->link, &job, &r->topology), 0);
    ck_assert_int_eq(r->n_reports, before);
    WAIT_UNTIL(r, r->n_reports == before + 1);
}

void make_queue(struct rig *r, const char *name)
{
    struct topology_object o = {.kind = TOPOLOGY_QUEUE, .name = name};
    run_topology(r, TOPOLOGY_DECLARE, &o, 1);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
}

void new_publisher(struct rig *r, uint32_t window, mono_t confirm_timeout_for)
{
    struct publisher_options options = {
        .name = "out",
        .window_messages = window,
        .one_by_one = r->one_by_one,
        .window_bytes = 8 << 20,
        .backoff_min_for = 20 * MONO_MS,
        .confirm_timeout_for = confirm_timeout_for,
        .on_confirmed = on_confirmed,
        .on_returned = on_returned,
        .on_nacked = on_nacked,
        .on_lost = on_lost,
        .on_up = on_publisher_up,
        .on_down = on_publisher_down,
        .ctx = r,
    };
    ck_assert_int_eq(publisher_new(r->link, &options, &r->publisher), 0);
}

void start_publisher(struct rig *r, uint32_t window)
{
    new_publisher(r, window, 30 * MONO_S);
    WAIT_UNTIL(r, r->n_publisher_up == 1);
}

void start_consumer(struct rig *r, const char *queue, uint16_t prefetch)
{
    struct consumer_options options = {
        .queue = queue,
        .prefetch = prefetch,
        .in_order = r->in_order,
        .backoff_min_for = 20 * MONO_MS,
        .on_delivery = on_delivery,
        .on_up = on_consumer_up,
        .on_down = on_consumer_down,
        .ctx = r,
    };
    ck_assert_int_eq(consumer_new(r->link, &options, &r->consumer), 0);
    WAIT_UNTIL(r, r->n_consumer_up == 1);
}

const char plain_props[4] = "\x10\0\2";

int try_publish(struct rig *r, const char *queue, struct text props, uintptr_t cookie)
{
    struct publish p = {.exchange = text_of(""),
                        .routing_key = text_of(queue),
                        .props = props,
                        .body = text_of("hello"),
                        .cookie = (void *)cookie};
    return publisher_publish(r->publisher, &p);
}

void publish(struct rig *r, const char *queue, uintptr_t cookie)
{
    ck_assert_int_eq(try_publish(r, queue, (struct text){plain_props, 3}, cookie), 0);
}
