/* Who comes in, and speaking what. */
#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/amqp/wire.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#include <string.h>

static void login(const char *mechanism, const char *response, size_t n)
{
    char at[8];
    put_method(&talk_bytes, 0, AMQP_CONNECTION_START_OK_METHOD, "ts", mechanism);
    talk_bytes.n--; /* the frame's end */
    wire_put32(at, (uint32_t)n);
    if (buf_append(&talk_bytes, at, 4) < 0 || buf_append(&talk_bytes, response, n) < 0 ||
        buf_append(&talk_bytes, "\5en_US\xce", 7) < 0)
        ck_abort();
    wire_put32(talk_bytes.p + 3, (uint32_t)(talk_bytes.n - 8));
}

static bool lets_in_over(bool is_loopback, bool local, const char *mechanism, const char *response,
                         size_t n)
{
    struct session s;
    talk_fresh();
    session_init(&s, &talk.context, local);
    s.looks_remote = !is_loopback;
    char hello[] = "AMQP\0\0\x09\x01";
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, hello, 8), 0);
    login(mechanism, response, n);
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, talk_bytes.p, talk_bytes.n), 0);
    bool in = session_state(&s) == SESSION_HANDSHAKE;
    ck_assert_uint_eq(outbox_bytes(&s.out[SIDE_UPSTREAM]), in ? 8 + talk_bytes.n : 8);
    session_end(&s, PROXY_FAIL);
    session_fini(&s);
    talk_finish();
    return in;
}

static bool lets_in(bool local, const char *mechanism, const char *response, size_t n)
{
    return lets_in_over(false, local, mechanism, response, n);
}

#define PLAIN(text) "PLAIN", text, sizeof(text) - 1

/* guest may come from this machine only, as RabbitMQ has it. */
START_TEST(guest_from_elsewhere_is_refused)
{
    ck_assert(lets_in(true, PLAIN("\0guest\0guest")));
    ck_assert(!lets_in(false, PLAIN("\0guest\0guest")));
    ck_assert(!lets_in(false, PLAIN("guest\0guest\0x")));
    ck_assert(lets_in(false, PLAIN("guest\0guests\0guest")));
    ck_assert(lets_in(false, PLAIN("\0ghost\0guest")));
    ck_assert(lets_in(false, PLAIN("")));
    ck_assert(lets_in(true, "ANONYMOUS", "", 0));
    ck_assert(!lets_in(false, "ANONYMOUS", "", 0));
    ck_assert(!lets_in(false, "AMQPLAIN", "\5LOGINS\0\0\0\5guest\x8PASSWORDS\0\0\0\1x", 30));
    ck_assert(lets_in(false, "AMQPLAIN", "\5LOGINS\0\0\0\4user\x8PASSWORDS\0\0\0\1x", 29));
}
END_TEST

/* Any user can be among RabbitMQ's loopback_users, with any mechanism. */
START_TEST(over_loopback_nobody_from_elsewhere_is_let_in)
{
    ck_assert(lets_in_over(true, true, PLAIN("\0admin\0secret")));
    ck_assert(!lets_in_over(true, false, PLAIN("\0admin\0secret")));
    ck_assert(!lets_in_over(true, false, "RABBIT-CR-DEMO", "admin", 5));
}
END_TEST

/* Who has not been let in yet may ask for all there is, and gets what others get. */
START_TEST(a_stranger_has_the_same_bounds)
{
    struct session s;
    char hello[] = "AMQP\0\0\x09\x01", megabyte[] = "\3\0\1\0\x10\0\0";
    talk_fresh();
    session_init(&s, &talk.context, false);
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, hello, 8), 0);
    put_method(&talk_bytes, 0, AMQP_CONNECTION_TUNE_OK_METHOD, "wlw", 65535U, 0U, 0U);
    put_method(&talk_bytes, 101, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, talk_bytes.p, talk_bytes.n), 0);
    ck_assert_int_eq(session_state(&s), SESSION_REFUSED);
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, megabyte, 7), ERR_PROTOCOL);
    session_end(&s, PROXY_FAIL);
    session_fini(&s);
    talk_finish();
}
END_TEST

static void say(struct session *s, enum side from)
{
    ck_assert_int_eq(session_input(s, from, talk_bytes.p, talk_bytes.n), 0);
    buf_reset(&talk_bytes);
}

static void open_vhost(struct session *s, const char *name)
{
    put_method(&talk_bytes, 0, AMQP_CONNECTION_OPEN_METHOD, "ssb", name, "", 0U);
    say(s, SIDE_CLIENT);
}

static void tell_runtime(struct session *s)
{
    put_method(&talk_bytes, 1, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "celeryev", "task.multi", 0U);
    put_content(&talk_bytes, 1, "{\"type\":\"task-succeeded\",\"uuid\":\"t1\",\"runtime\":9}");
    say(s, SIDE_CLIENT);
}

/* Whoever has published a task knows its id. */
START_TEST(a_stranger_teaches_nothing)
{
    struct session s;
    char hello[] = "AMQP\0\0\x09\x01";
    talk_fresh();
    talk_worker(1);
    proxy_world_put(&talk, 1);
    talk_pump();
    session_init(&s, &talk.context, false);
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, hello, 8), 0);
    tell_runtime(&s);
    open_vhost(&s, "other");
    put_method(&talk_bytes, 0, AMQP_CONNECTION_OPEN_OK_METHOD, "s", "");
    say(&s, SIDE_UPSTREAM);
    tell_runtime(&s);
    open_vhost(&s, "/");
    tell_runtime(&s);
    ck_assert(talk.message[1].event_ms == 0);
    tell_runtime(&talk.session);
    ck_assert(talk.message[1].event_ms == 9000);
    session_end(&s, PROXY_FAIL);
    session_fini(&s);
    talk_finish();
}
END_TEST

/* What is not AMQP 0-9-1 is handed on untouched. */
START_TEST(amqp_1_0_is_a_tunnel)
{
    struct session s;
    char hello[] = "AMQP\3\1\0\0\0\0\0\x1f\2", answer[] = "AMQP\3\1\0\0";
    talk_fresh();
    session_init(&s, &talk.context, true);
    ck_assert_int_eq(session_input(&s, SIDE_CLIENT, hello, 13), 0);
    ck_assert_int_eq(session_input(&s, SIDE_UPSTREAM, answer, 8), 0);
    ck_assert_int_eq(session_state(&s), SESSION_TUNNEL);
    ck_assert_mem_eq(s.out[SIDE_UPSTREAM].bytes.p, hello, 13);
    ck_assert_uint_eq(s.out[SIDE_CLIENT].bytes.n, 8);
    session_end(&s, PROXY_FAIL);
    session_fini(&s);
    talk_finish();
}
END_TEST

/* RabbitMQ speaks more than one protocol, 0-9-1 under an older name among them: guest could log in from
 * anywhere where the proxy does not listen. */
START_TEST(from_elsewhere_there_is_no_tunnel)
{
    static const char *const hellos[] = {"AMQP\1\1\0\x09", "AMQP\0\1\0\0", "AMQP\3\1\0\0"};
    talk_fresh();
    for (int i = 0; i < 6; i++) {
        struct session s;
        char hello[8];
        memcpy(hello, hellos[i / 2], sizeof hello);
        talk.context.options.guest_anyone = i % 2;
        session_init(&s, &talk.context, false);
        int r = session_input(&s, SIDE_CLIENT, hello, sizeof hello);
        ck_assert_int_eq(r, i % 2 ? 0 : ERR_PROTOCOL);
        ck_assert_uint_eq(outbox_bytes(&s.out[SIDE_UPSTREAM]), i % 2 ? 8 : 0);
        session_end(&s, PROXY_FAIL);
        session_fini(&s);
    }
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {guest_from_elsewhere_is_refused,
                                  over_loopback_nobody_from_elsewhere_is_let_in,
                                  a_stranger_has_the_same_bounds,
                                  a_stranger_teaches_nothing,
                                  amqp_1_0_is_a_tunnel,
                                  from_elsewhere_there_is_no_tunnel,
                                  NULL};
    return suite_of("proxy_login", tests);
}
