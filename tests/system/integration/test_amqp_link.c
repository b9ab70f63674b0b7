/* The link: it connects wherever that is possible, says why not, and notices who is gone. */
#include "amqp_rig.h"

#include <event2/util.h>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static bool has_beaten(const struct rig *r, const struct link_stats *before, unsigned times)
{
    struct link_stats now;
    link_stats(r->link, &now);
    return now.bytes_in - before->bytes_in >= 8 * times &&
           now.bytes_out - before->bytes_out >= 8 * times;
}

/* It logs in, keeps up over several heartbeats, and stops politely. */
START_TEST(a_link_comes_up_stays_up_and_stops)
{
    struct rig *r = rig_beating(3);
    ck_assert_str_eq(link_state_name(r->link), "up");
    ck_assert(!link_is_stopped(r->link));
    ck_assert_ptr_null(strstr(link_peer(r->link), "guest:"));
    struct link_stats before;
    link_stats(r->link, &before);
    WAIT_UNTIL(r, has_beaten(r, &before, 3));
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* A wrong password and a missing virtual host are refusals: said in the broker's words, tried again
 * after long. */
START_TEST(refusals_say_why_and_wait)
{
    const char *at = strchr(broker(), '@');
    char uri[200];
    for (int i = 0; i < 2; i++) {
        struct rig *r = rig_new();
        snprintf(uri, sizeof uri, "amqp://guest:%s%s", i == 0 ? "wrong" : "guest", at);
        if (i == 1)
            strcpy(strrchr(uri, '/'), "/nowhere");
        ck_assert_int_eq(new_link(r, uri), 0);
        link_start(r->link);
        WAIT_UNTIL(r, r->n_link_down == 1);
        ck_assert_int_eq(r->link_why.kind, LOSS_ACCESS);
        ck_assert_int_eq(r->link_why.code, i == 0 ? 403 : 530);
        run_for(r, 1000);
        ck_assert_int_eq(r->n_link_down, 1);
        ck_assert_str_eq(link_state_name(r->link), "waiting");
        rig_free(r);
    }
}
END_TEST

static int fixed_password(void *ctx, struct buf *out, const char **doubt)
{
    struct rig *r = ctx;
    for (int i = 0; i < r->password_bytes; i++)
        if (buf_append(out, "p", 1) < 0)
            return ERR_NOMEM;
    return buf_append(out, "", 1);
}

/* A long password is sent whole (RabbitMQ then refuses a wrong one); one over the limit is refused
 * here, in words. */
START_TEST(a_password_is_never_cut)
{
    for (int more = 0; more < 2; more++) {
        struct rig *r = rig_new();
        const char *uri = broker();
        struct link_options options = {
            .name = "test",
            .uris = &uri,
            .n_uris = 1,
            .password = fixed_password,
            .on_down = on_link_down,
            .on_stopped = on_stopped,
            .ctx = r,
        };
        struct err e;
        r->password_bytes = more ? 65537 : 3500;
        ck_assert_int_eq(link_new(r->base, &rig_sink, &options, &r->link, &e), 0);
        link_start(r->link);
        WAIT_UNTIL(r, r->n_link_down == 1);
        ck_assert_int_eq(r->link_why.kind, LOSS_ACCESS);
        ck_assert_int_eq(r->link_why.code, more ? 0 : 403);
        ck_assert_int_eq(strstr(r->link_why.text, "65536 bytes") != NULL, more);
        rig_free(r);
    }
}
END_TEST

static uint64_t bytes_after_renewal(struct rig *r, const char *password)
{
    size_t before = link_pending_bytes(r->link);
    link_renew_login(r->link, text_of(password));
    return link_pending_bytes(r->link) - before;
}

static int guests_password(void *ctx, struct buf *out, const char **doubt)
{
    return buf_append(out, "guest", strlen("guest"));
}

/* RabbitMQ refuses to create a queue whose name is reserved. It ignores the secret of a user with a password. */
START_TEST(a_secret_is_sent_once_for_a_change_or_a_refusal)
{
    struct rig *r = rig_new();
    const char *uri = broker();
    struct link_options options = {.name = "test",
                                   .uris = &uri,
                                   .n_uris = 1,
                                   .refused_backoff_for = 1,
                                   .password = guests_password,
                                   .on_up = on_link_up,
                                   .on_down = on_link_down,
                                   .on_stopped = on_stopped,
                                   .ctx = r};
    struct topology_object reserved = {.kind = TOPOLOGY_QUEUE, .name = "amq.reserved"};
    struct err e;
    ck_assert_int_eq(link_new(r->base, &rig_sink, &options, &r->link, &e), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    ck_assert_uint_eq(bytes_after_renewal(r, "guest"), 0);
    ck_assert_uint_gt(bytes_after_renewal(r, "other"), 0);
    ck_assert_uint_eq(bytes_after_renewal(r, "other"), 0);
    run_topology(r, TOPOLOGY_DECLARE, &reserved, 1);
    ck_assert_uint_gt(bytes_after_renewal(r, "other"), 0);
    ck_assert_uint_eq(bytes_after_renewal(r, "other"), 0);
    make_queue(r, "renewed");
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* Nobody listens, the name does not exist, or the other side is mute: each is told, and the
 * failover list moves on. */
START_TEST(the_failover_list_is_walked)
{
    struct rig *r = rig_new();
    const char *absent = "amqp://no-such-host.invalid?connection_timeout=2000";
    const char *uris[] = {"amqp://127.0.0.1:1", absent, broker()};
    struct link_options options = {
        .name = "test",
        .uris = uris,
        .n_uris = 3,
        .backoff_min_for = 20 * MONO_MS,
        .on_up = on_link_up,
        .on_down = on_link_down,
        .on_stopped = on_stopped,
        .ctx = r,
    };
    struct err e;
    ck_assert_int_eq(link_new(r->base, &rig_sink, &options, &r->link, &e), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    ck_assert_int_eq(r->n_link_down, 2);
    rig_free(r);
}
END_TEST

int __real_evutil_getaddrinfo(const char *host, const char *port,
                              const struct evutil_addrinfo *hints, struct evutil_addrinfo **out);
/* Seen by the linker for libevent's own libraries, too. */
__attribute__((visibility("default"))) int
__wrap_evutil_getaddrinfo(const char *host, const char *port, const struct evutil_addrinfo *hints,
                          struct evutil_addrinfo **out);

/* "two.test" has the broker's address behind another one. */
int __wrap_evutil_getaddrinfo(const char *host, const char *port,
                              const struct evutil_addrinfo *hints, struct evutil_addrinfo **out)
{
    if (strcmp(host, "two.test") != 0)
        return __real_evutil_getaddrinfo(host, port, hints, out);
    int r = __real_evutil_getaddrinfo("127.0.0.2", port, hints, out);
    return r != 0 ? r : __real_evutil_getaddrinfo("127.0.0.1", port, hints, &(*out)->ai_next);
}

/* An address where nobody answers leaves time for those behind it. (The kernel drops who comes to a
 * full queue.) */
START_TEST(a_silent_address_hides_no_other)
{
    struct rig *r = rig_new();
    const char *port = strrchr(broker(), ':');
    struct sockaddr_in a = {
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)atoi(port + 1)),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1),
    };
    int full = socket(AF_INET, SOCK_STREAM, 0), first = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(full, (struct sockaddr *)&a, sizeof a), 0);
    ck_assert_int_eq(listen(full, 0), 0);
    ck_assert_int_eq(connect(first, (struct sockaddr *)&a, sizeof a), 0);
    char uri[200];
    snprintf(uri, sizeof uri, "amqp://guest:guest@two.test%s?connection_timeout=9000", port);
    ck_assert_int_eq(new_link(r, uri), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    ck_assert_int_eq(r->n_link_down, 0);
    close(first);
    close(full);
    rig_free(r);
}
END_TEST

/* A listening socket on a port of its own; the kernel accepts, nobody answers. The URI gives a client
 * this long for the whole handshake. */
static int mute_server(char *uri, size_t size, int timeout_ms)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t n = sizeof a;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&a, n), 0);
    ck_assert_int_eq(listen(fd, 8), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&a, &n), 0);
    snprintf(uri, size, "amqp://127.0.0.1:%u?connection_timeout=%d", ntohs(a.sin_port), timeout_ms);
    return fd;
}

/* One limit over the whole handshake: a peer that accepts and says nothing is given up; stopping
 * meanwhile is at once. */
START_TEST(a_mute_peer_is_given_up)
{
    struct rig *r = rig_new();
    char uri[100];
    int fd = mute_server(uri, sizeof uri, 300);
    ck_assert_int_eq(new_link(r, uri), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_down >= 1);
    ck_assert_int_eq(r->link_why.kind, LOSS_TIMEOUT);
    ck_assert_ptr_nonnull(
        strstr(r->link_why.text, "does not answer; check that it is an AMQP port"));
    WAIT_UNTIL(r, strcmp(link_state_name(r->link), "connecting") == 0);
    rig_free(r);
    close(fd);
}
END_TEST

static bool has_client(int fd, int *client)
{
    if (*client < 0)
        *client = accept(fd, NULL, NULL);
    return *client >= 0;
}

/* Who answers in another protocol is not believed. */
START_TEST(another_protocol_is_refused)
{
    struct rig *r = rig_new();
    char uri[100];
    int peer = -1, fd = mute_server(uri, sizeof uri, 20000);
    ck_assert_int_eq(new_link(r, uri), 0);
    link_start(r->link);
    WAIT_UNTIL(r, has_client(fd, &peer));
    ck_assert_int_eq(write(peer, "HTTP/1.1 400 Bad\r\n", 18), 18);
    WAIT_UNTIL(r, r->n_link_down >= 1);
    ck_assert_int_eq(r->link_why.kind, LOSS_PROTOCOL);
    ck_assert_ptr_nonnull(strstr(r->link_why.text, "does not speak AMQP"));
    close(peer);
    close(fd);
    rig_free(r);
}
END_TEST

/* A frozen broker is noticed by its missing heartbeats; awake, it is found again, and what was
 * unconfirmed was reported lost. */
START_TEST(a_frozen_broker_is_noticed)
{
    struct rig *r = rig_beating(2);
    make_queue(r, "t.frozen");
    start_publisher(r, 50);
    pid_t pid = broker_pid();
    stop_broker(pid);
    publish(r, "t.frozen", 1);
    WAIT_UNTIL(r, r->n_link_down == 1);
    ck_assert_int_eq(kill(pid, SIGCONT), 0);
    ck_assert_int_eq(r->link_why.kind, LOSS_HEARTBEAT);
    ck_assert_int_eq(r->n_lost, 1);
    ck_assert_int_eq(try_publish(r, "t.frozen", (struct text){plain_props, 3}, 2), PUBLISHER_DOWN);
    WAIT_UNTIL(r, r->n_publisher_up == 2);
    publish(r, "t.frozen", 2);
    WAIT_UNTIL(r, r->n_confirmed == 1);
    rig_free(r);
}
END_TEST

/* An opening that gets no answer is given up and tried again; the connection may live on. */
START_TEST(an_unanswered_opening_is_tried_again)
{
    struct rig *r = rig_up();
    pid_t pid = broker_pid();
    stop_broker(pid);
    new_publisher(r, 50, 200 * MONO_MS);
    WAIT_UNTIL(r, r->n_publisher_down == 1);
    ck_assert_int_eq(kill(pid, SIGCONT), 0);
    ck_assert_int_eq(r->publisher_why.kind, LOSS_TIMEOUT);
    WAIT_UNTIL(r, r->n_publisher_up == 1);
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* A host's name is resolved without blocking. */
START_TEST(localhost_is_found)
{
    struct rig *r = rig_new();
    char uri[200];
    snprintf(uri, sizeof uri, "amqp://guest:guest@localhost%s", strrchr(broker(), ':'));
    ck_assert_int_eq(new_link(r, uri), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    rig_free(r);
}
END_TEST

/* Stopped while the name is being looked up: the resolver's late answer meets nobody. (What it must
 * not touch is freed memory, which a memory checker sees.) */
START_TEST(stopping_while_resolving_is_safe)
{
    struct rig *r = rig_new();
    ck_assert_int_eq(new_link(r, "amqp://no-such-host.invalid"), 0);
    for (int i = 0; i < 3; i++) {
        link_start(r->link);
        while (strcmp(link_state_name(r->link), "connecting") != 0)
            event_base_loop(r->base, EVLOOP_ONCE);
        event_base_loop(r->base, EVLOOP_ONCE);
        link_stop(r->link);
        ck_assert(!link_is_stopped(r->link));
        WAIT_UNTIL(r, r->n_stopped == i + 1);
        run_for(r, 100);
    }
    r->n_stopped = 0;
    rig_free(r);
}
END_TEST

TCase *link_case(void)
{
    const TTest *const tests[] = {a_link_comes_up_stays_up_and_stops,
                                  refusals_say_why_and_wait,
                                  a_password_is_never_cut,
                                  a_secret_is_sent_once_for_a_change_or_a_refusal,
                                  the_failover_list_is_walked,
                                  a_silent_address_hides_no_other,
                                  a_mute_peer_is_given_up,
                                  another_protocol_is_refused,
                                  a_frozen_broker_is_noticed,
                                  an_unanswered_opening_is_tried_again,
                                  localhost_is_found,
                                  stopping_while_resolving_is_safe,
                                  NULL};
    return case_of("link", tests);
}
