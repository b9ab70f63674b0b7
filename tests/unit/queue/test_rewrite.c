#include "queue/rewrite.h"

#include "io/amqp/codec.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>

/* Builds raw property bytes by hand: what the tests expect must not come from the code that they
 * test. */
struct raw {
    char p[4096];
    size_t n;
};

static void put(struct raw *r, const void *p, size_t n)
{
    memcpy(r->p + r->n, p, n);
    r->n += n;
}

static void put_number(struct raw *r, uint64_t v, int bytes)
{
    for (int i = bytes - 1; i >= 0; i--)
        r->p[r->n++] = (char)(v >> (8 * i));
}

static void put_short(struct raw *r, const char *s)
{
    put_number(r, strlen(s), 1);
    put(r, s, strlen(s));
}

static void put_header(struct raw *r, const char *name, const char *value)
{
    put_short(r, name);
    put(r, "S", 1);
    put_number(r, strlen(value), 4);
    put(r, value, strlen(value));
}

enum {
    HEADERS = 0x2000,
    DELIVERY_MODE = 0x1000,
    PRIORITY = 0x0800,
    EXPIRATION = 0x0100,
    USER_ID = 0x0010
};

/* A message with these flags, a header table made by `fill`, delivery mode 2, priority 7,
 * expiration 60000 and user "alice". */
static struct message *message(unsigned flags, void (*fill)(struct raw *table))
{
    struct raw table = {.n = 0}, props = {.n = 0};
    if (fill != NULL)
        fill(&table);
    put_number(&props, flags, 2);
    if (flags & HEADERS) {
        put_number(&props, table.n, 4);
        put(&props, table.p, table.n);
    }
    if (flags & DELIVERY_MODE)
        put_number(&props, 2, 1);
    if (flags & PRIORITY)
        put_number(&props, 7, 1);
    if (flags & EXPIRATION)
        put_short(&props, "60000");
    if (flags & USER_ID)
        put_short(&props, "alice");
    struct message_address address = {text_of("shop"), text_of("orders")};
    return message_new(0, &address, (struct text){props.p, props.n}, 0);
}

static struct rewrite rewrite(const struct message *m)
{
    return (struct rewrite){.message = m,
                            .id = text_of("1-2-0-x"),
                            .key = text_of("p/a"),
                            .reason = "pooled",
                            .level = 2,
                            .priority = 0,
                            .add_address = true};
}

/* The headers as `name=value;...`, then the priority. */
static const char *shown(const struct rewrite *o, enum rewrite_form form)
{
    static char out[2048];
    static struct buf raw;
    struct props p;
    struct header h;
    char value[512];
    size_t at = 0, n = 0;
    buf_reset(&raw);
    ck_assert_int_eq(rewrite_props(o, form, &raw), 0);
    props_parse(&p, (struct text){raw.p, raw.n});
    ck_assert(!p.opaque);
    while (props_header_next(&p, &at, &h)) {
        header_print(&h, value, sizeof value);
        n += (size_t)snprintf(out + n, sizeof out - n, "%.*s=%s;", (int)h.name.n, h.name.p, value);
    }
    struct text user = props_text(&p, PROP_USER_ID);
    snprintf(out + n, sizeof out - n, "priority=%d user=%.*s", (int)props_number(&p, PROP_PRIORITY),
             (int)user.n, user.p != NULL ? user.p : "");
    return out;
}

static void some_headers(struct raw *t)
{
    put_header(t, "job_type", "a");
    put_header(t, "x-harbinger-level", "forged");
    put_header(t, "traceparent", "00-1");
}

/* Everything is added behind the message's own headers, and what a producer forged is gone. */
START_TEST(whole_form_adds_and_strips)
{
    struct message *m = message(HEADERS | DELIVERY_MODE, some_headers);
    struct rewrite o = rewrite(m);
    ck_assert_str_eq(shown(&o, REWRITE_WHOLE),
                     "job_type=a;traceparent=00-1;x-harbinger-id=1-2-0-x;x-harbinger-key=p/a;"
                     "x-harbinger-level=2;x-harbinger-reason=pooled;x-harbinger-exchange=shop;"
                     "x-harbinger-routing-key=orders;priority=0 user=");
    message_free(m);
}
END_TEST

static void mark_of_the_intake(struct raw *t)
{
    put_header(t, "x-harbinger-redelivered", "intake");
}

static void mark_of_the_work_queue(struct raw *t)
{
    put_header(t, "x-harbinger-redelivered", "work");
}

static bool is_forwarded_with_mark(void (*fill)(struct raw *table), bool redelivered)
{
    struct message *m = message(HEADERS, fill);
    struct rewrite o = rewrite(m);
    o.redelivered = redelivered;
    bool is_marked = strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-redelivered=work;") != NULL;
    message_free(m);
    return is_marked;
}

/* A job that comes to the intake with the work queue's mark has been through a retry loop. */
START_TEST(a_redelivery_is_marked_and_a_retry_is_not)
{
    ck_assert(!is_forwarded_with_mark(some_headers, false));
    ck_assert(is_forwarded_with_mark(some_headers, true));
    ck_assert(is_forwarded_with_mark(mark_of_the_intake, false));
    ck_assert(!is_forwarded_with_mark(mark_of_the_work_queue, false));
}
END_TEST

/* Unless somebody will look at it. */
START_TEST(what_is_as_usual_is_not_told)
{
    struct message_address direct = {text_of(""), text_of("intake")};
    struct message *m = message_new(0, &direct, (struct text){"\0", 2}, 0);
    ck_assert_ptr_nonnull(m);
    struct rewrite o = rewrite(m);
    o.reason = "predicted";
    ck_assert_str_eq(shown(&o, REWRITE_WHOLE),
                     "x-harbinger-id=1-2-0-x;x-harbinger-key=p/a;priority=0 user=");
    o.parked_reason = "refused";
    ck_assert_str_eq(shown(&o, REWRITE_WHOLE),
                     "x-harbinger-id=1-2-0-x;x-harbinger-key=p/a;x-harbinger-level=2;"
                     "x-harbinger-reason=predicted;x-harbinger-exchange=;"
                     "x-harbinger-routing-key=intake;x-harbinger-parked-reason=refused;"
                     "priority=0 user=");
    message_free(m);
}
END_TEST

static void copies(struct raw *t)
{
    put_short(t, "CC");
    put(t, "A", 1);
    put_number(t, 11, 4);
    put(t, "S", 1);
    put_number(t, 6, 4);
    put(t, "intake", 6);
    put_header(t, "BCC", "x");
    put_header(t, "a", "b");
}

/* CC and BCC would make RabbitMQ route a second copy: they go, in every form. */
START_TEST(copies_are_removed)
{
    struct message *m = message(HEADERS, copies);
    struct rewrite o = rewrite(m);
    o.add_address = false;
    o.key = (struct text){"", 0};
    ck_assert_str_eq(shown(&o, REWRITE_WHOLE),
                     "a=b;x-harbinger-id=1-2-0-x;x-harbinger-level=2;x-harbinger-reason=pooled;"
                     "x-harbinger-cc=(array);priority=0 user=");
    ck_assert_str_eq(shown(&o, REWRITE_BARE), "a=b;priority=0 user=");
    ck_assert_str_eq(shown(&o, REWRITE_LEAST), "a=b;priority=-1 user=");
    message_free(m);
}
END_TEST

/* user_id moves into a header, since RabbitMQ refuses one that is not the publisher's own; unless
 * we may impersonate. */
START_TEST(user_id_moves_unless_impersonating)
{
    struct message *m = message(PRIORITY | USER_ID, NULL);
    struct rewrite o = rewrite(m);
    o.add_address = false;
    o.priority = -1;
    ck_assert_str_eq(shown(&o, REWRITE_WHOLE), "x-harbinger-id=1-2-0-x;x-harbinger-key=p/"
                                               "a;x-harbinger-level=2;x-harbinger-reason=pooled;"
                                               "x-harbinger-user-id=alice;priority=7 user=");
    ck_assert_str_eq(shown(&o, REWRITE_BARE), "priority=7 user=");
    o.keeps_user_id = true;
    ck_assert_str_eq(shown(&o, REWRITE_BARE), "priority=7 user=alice");
    message_free(m);
}
END_TEST

/* RabbitMQ's name for the channel that publishes would be refused on ours; other addresses stay. */
START_TEST(an_address_that_only_its_own_channel_may_use_is_removed)
{
    static const char *const sent[] = {"amq.rabbitmq.reply-to", "amq.rabbitmq.reply-to.g1h2"};
    for (int i = 0; i < 2; i++) {
        struct raw raw = {.n = 0};
        struct buf out = {0};
        struct props p;
        put_number(&raw, 0x0200, 2);
        put_short(&raw, sent[i]);
        struct message_address address = {text_of(""), text_of("q")};
        struct message *m = message_new(0, &address, (struct text){raw.p, raw.n}, 0);
        struct rewrite o = rewrite(m);
        ck_assert_int_eq(rewrite_props(&o, REWRITE_BARE, &out), 0);
        props_parse(&p, (struct text){out.p, out.n});
        ck_assert(text_equal(props_text(&p, PROP_REPLY_TO), text_of(i == 0 ? NULL : sent[i])));
        buf_fini(&out);
        message_free(m);
    }
}
END_TEST

/* A message that is parked says why. */
START_TEST(parked_messages_say_why)
{
    struct message *m = message(0, NULL);
    struct rewrite o = rewrite(m);
    o.add_address = false;
    o.priority = -1;
    o.parked_reason = "returned (312): NO_ROUTE";
    ck_assert_ptr_nonnull(
        strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-parked-reason=returned (312): NO_ROUTE;"));
    message_free(m);
}
END_TEST

static struct text expiration_in(const struct rewrite *o, enum rewrite_form form, struct buf *raw)
{
    struct props p;
    buf_reset(raw);
    ck_assert_int_eq(rewrite_props(o, form, raw), 0);
    props_parse(&p, (struct text){raw->p, raw->n});
    ck_assert(!p.opaque);
    return props_text(&p, PROP_EXPIRATION);
}

/* What is parked waits until somebody looks: its expiration is in a header then. */
START_TEST(parked_messages_do_not_expire)
{
    struct message *m = message(EXPIRATION | USER_ID, NULL);
    struct rewrite o = rewrite(m);
    struct buf raw = {0};
    ck_assert(text_equal(expiration_in(&o, REWRITE_WHOLE, &raw), text_of("60000")));
    ck_assert_ptr_null(strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-expiration"));
    o.parked_reason = "refused";
    ck_assert_ptr_null(expiration_in(&o, REWRITE_WHOLE, &raw).p);
    ck_assert_ptr_null(expiration_in(&o, REWRITE_BARE, &raw).p);
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-expiration=60000;"));
    buf_fini(&raw);
    message_free(m);
}
END_TEST

static void earlier_ttl(struct raw *t)
{
    put_header(t, "x-harbinger-ttl", "90000/60000");
}

START_TEST(parked_messages_name_the_producers_expiration)
{
    struct message *m = message(HEADERS | EXPIRATION, earlier_ttl);
    struct rewrite o = rewrite(m);
    o.parked_reason = "refused";
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-expiration=90000;"));
    ck_assert_ptr_null(strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-ttl"));
    message_free(m);
}
END_TEST

/* Without the header, no worker could undo it. */
START_TEST(the_expiration_changes_only_together_with_its_header)
{
    struct message *m = message(EXPIRATION, NULL);
    struct rewrite o = rewrite(m);
    struct buf raw = {0};
    o.expiration = text_of("500");
    ck_assert(text_equal(expiration_in(&o, REWRITE_WHOLE, &raw), text_of("500")));
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_WHOLE), "x-harbinger-ttl=60000/500;"));
    ck_assert(text_equal(expiration_in(&o, REWRITE_BARE, &raw), text_of("60000")));
    ck_assert(text_equal(expiration_in(&o, REWRITE_LEAST, &raw), text_of("60000")));
    buf_fini(&raw);
    message_free(m);
}
END_TEST

static void full(struct raw *t)
{
    static const char filling[2000] = {[0 ... 1998] = 'f'};
    put_header(t, "x-death", "RabbitMQ's");
    put_header(t, "x-first-death-queue", "work");
    put_header(t, "filling", filling);
}

/* Dead-lettering may have made the headers too large: parked, they can be as their producer made them. */
START_TEST(parked_messages_can_do_without_their_deaths)
{
    struct message *m = message(HEADERS, full);
    struct rewrite o = rewrite(m);
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_LEAST), "x-death="));
    o.parked_reason = "too large";
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_BARE), "x-death="));
    ck_assert_ptr_null(strstr(shown(&o, REWRITE_LEAST), "death"));
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_LEAST), "filling=fff"));
    message_free(m);
}
END_TEST

/* Whatever a message has brought along, its headers aside, fits the smallest frame with what we add. */
START_TEST(parked_messages_fit_any_frame_without_their_headers)
{
    static const char longest[256] = {[0 ... 254] = 'l'}, reason[2000] = {[0 ... 1998] = 'r'};
    struct raw raw = {.n = 0};
    struct buf out = {0};
    put_number(&raw, 0xfffc, 2);
    put_short(&raw, longest);
    put_short(&raw, longest);
    put(&raw, "\0\0\0\3\1hV\2\7", 9);
    for (int i = 0; i < 4; i++)
        put_short(&raw, longest);
    put_number(&raw, 0, 8);
    for (int i = 0; i < 4; i++)
        put_short(&raw, longest);
    struct message_address address = {text_of(longest), text_of(longest)};
    struct message *m = message_new(0, &address, (struct text){raw.p, raw.n}, 0);
    ck_assert(!m->opaque);
    struct rewrite o = rewrite(m);
    o.id = o.key = text_of(reason);
    o.reason = "producer_priority";
    o.parked_reason = reason;
    o.origin = text_of(longest);
    ck_assert_int_eq(rewrite_props(&o, REWRITE_HEADLESS, &out), 0);
    ck_assert_uint_le(out.n, codec_max_props(CODEC_FRAME_MIN));
    const char *headers = shown(&o, REWRITE_HEADLESS);
    ck_assert_ptr_null(strstr(headers, "h=(void)"));
    ck_assert_ptr_nonnull(strstr(headers, "x-harbinger-parked-reason=rrr"));
    ck_assert_ptr_nonnull(strstr(headers, "x-harbinger-left-out=3;"));
    buf_fini(&out);
    message_free(m);
}
END_TEST

/* What we cannot read RabbitMQ may: it goes where that does nothing. */
START_TEST(unreadable_properties_are_only_shown)
{
    struct message_address address = {text_of(""), text_of("q")};
    struct message *m = message_new(0, &address, (struct text){"\x20\x00?", 3}, 0);
    struct rewrite o = rewrite(m);
    ck_assert_str_eq(shown(&o, REWRITE_BARE), "x-harbinger-properties= ;priority=0 user=");
    o.parked_reason = "refused";
    ck_assert_ptr_nonnull(strstr(shown(&o, REWRITE_HEADLESS), "x-harbinger-left-out=3;"));
    message_free(m);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_redelivery_is_marked_and_a_retry_is_not,
                                  whole_form_adds_and_strips,
                                  what_is_as_usual_is_not_told,
                                  copies_are_removed,
                                  user_id_moves_unless_impersonating,
                                  parked_messages_say_why,
                                  parked_messages_do_not_expire,
                                  parked_messages_name_the_producers_expiration,
                                  the_expiration_changes_only_together_with_its_header,
                                  an_address_that_only_its_own_channel_may_use_is_removed,
                                  parked_messages_can_do_without_their_deaths,
                                  parked_messages_fit_any_frame_without_their_headers,
                                  unreadable_properties_are_only_shown,
                                  NULL};
    return suite_of("outgoing", tests);
}
