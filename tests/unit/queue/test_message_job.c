#include "queue/intake/message_job.h"

#include "core/pipeline/key_source.h"
#include "lib/testmain.h"

#include <stdio.h>

#define BYTES(literal) ((struct text){literal, sizeof(literal) - 1})

/* Property lists: the flags, and then the properties that they name. */
#define TYPED BYTES("\x00\x20\x04mail")
#define MARKED           \
    BYTES("\x00\x20\x08" \
          "amqp-1.0")
#define MARKED_CLASS                                                       \
    BYTES("\x20\x20\x00\x00\x00\x13\x0a__TypeId__S\x00\x00\x00\x03Ocr\x08" \
          "amqp-1.0")

static const char *kind_of(enum key_source_kind source, struct text props)
{
    static char out[64];
    char scratch[JOB_SCRATCH_BYTES];
    struct message_address address = {text_of("orders"), text_of("paid")};
    struct message *m = message_new(0, &address, props, 0);
    struct job job = message_job(m, "jobs", "work");
    struct text kind = key_source_first(&(struct key_source){source, NULL}, 1, &job, scratch).text;
    snprintf(out, sizeof out, "%.*s", (int)kind.n, kind.n > 0 ? kind.p : "");
    message_free(m);
    return out;
}

START_TEST(rabbitmqs_marker_is_no_kind)
{
    ck_assert_str_eq(kind_of(KEY_AUTO, TYPED), "mail");
    ck_assert_str_eq(kind_of(KEY_AUTO, MARKED_CLASS), "Ocr");
    ck_assert_str_eq(kind_of(KEY_AUTO, MARKED), "paid");
    ck_assert_str_eq(kind_of(KEY_TYPE, MARKED), "");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {rabbitmqs_marker_is_no_kind, NULL};
    return suite_of("message_job", tests);
}
