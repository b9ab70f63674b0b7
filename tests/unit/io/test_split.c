#include "io/proxy/split.h"

#include "base/err.h"
#include "io/amqp/lib.h"
#include "lib/testmain.h"

#include <string.h>

/* A method of channel 1, a heartbeat, a body of channel 258 with nothing in it. */
#define FRAMES            \
    "\1\0\1\0\0\0\4"      \
    "abcd\xce"            \
    "\x8\0\0\0\0\0\0\xce" \
    "\3\1\2\0\0\0\0\xce"

/* Feeds `size` bytes in pieces of `step`; checks that the frames are the three above. */
static void feed(size_t step, bool greeting)
{
    char bytes[] = "AMQP\0\0\x9\x1" FRAMES;
    char *at = bytes + (greeting ? 0 : 8), *end = bytes + sizeof bytes - 1;
    static const struct {
        uint8_t type;
        uint16_t channel;
        size_t n;
    } expected[] = {{'A', 0, 0}, {1, 1, 4}, {8, 0, 0}, {3, 258, 0}};
    unsigned i = greeting ? 0 : 1;
    struct split s;
    split_init(&s, greeting, 4096);
    while (at < end) {
        size_t n = (size_t)(end - at) < step ? (size_t)(end - at) : step;
        struct frame f;
        int r;
        while ((r = split_next(&s, &at, &n, &f)) == 0) {
            ck_assert_uint_lt(i, 4);
            ck_assert_uint_eq(f.type, expected[i].type);
            ck_assert_uint_eq(f.channel, expected[i].channel);
            ck_assert_uint_eq(f.n, expected[i].n);
            ck_assert(f.n == 0 || memcmp(f.payload, "abcd", 4) == 0);
            i++;
        }
        ck_assert_int_eq(r, SPLIT_MORE);
        ck_assert_uint_eq(n, 0);
    }
    ck_assert_uint_eq(i, 4);
    ck_assert_uint_eq(split_held_bytes(&s), 0);
    split_fini(&s);
}

/* Frames are the same in whatever pieces they come. */
START_TEST(any_pieces_make_the_same_frames)
{
    for (size_t step = 1; step < 40; step++) {
        feed(step, true);
        feed(step, false);
    }
}
END_TEST

/* A whole frame is returned where it lies. */
START_TEST(a_whole_frame_is_not_copied)
{
    char bytes[] = FRAMES;
    char *at = bytes;
    size_t n = sizeof bytes - 1;
    struct split s;
    struct frame f;
    split_init(&s, false, 4096);
    ck_assert_int_eq(split_next(&s, &at, &n, &f), 0);
    ck_assert_ptr_eq(f.raw, bytes);
    ck_assert_uint_eq(f.n_raw, 12);
    ck_assert_uint_eq(s.held.cap, 0);
    split_fini(&s);
}
END_TEST

/* Feeds it whole and byte by byte: both must be refused with these words. */
static void refuse(const char *bytes, size_t size, bool greeting, const char *words)
{
    for (size_t step = 1; step <= size; step += size > 1 ? size - 1 : 1) {
        struct split s;
        struct frame f;
        int r = SPLIT_MORE;
        split_init(&s, greeting, 4096);
        for (size_t i = 0; i < size && r == SPLIT_MORE; i += step) {
            char copy[64];
            char *at = copy;
            size_t n = size - i < step ? size - i : step;
            memcpy(copy, bytes + i, n);
            r = split_next(&s, &at, &n, &f);
        }
        ck_assert_int_eq(r, ERR_PROTOCOL);
        ck_assert_ptr_nonnull(s.error);
        ck_assert_str_eq(s.error, words);
        split_fini(&s);
    }
}

/* What is no AMQP is refused as soon as it shows, in words that name it. */
START_TEST(what_is_no_frame_is_refused)
{
    refuse("GET / HTTP", 4, true, "does not begin with a protocol header");
    refuse("AMQX", 4, true, "does not begin with a protocol header");
    refuse("\4\0\0\0", 4, false, "sends a frame of unknown type");
    refuse("\1\0\1\0\0\x10\1", 7, false, "sends a frame over frame_max");
    refuse("\1\0\1\xff\xff\xff\xff", 7, false, "sends a frame over frame_max");
    refuse("\3\0\1\0\0\0\1xy", 9, false, "sends a frame without its end");
}
END_TEST

static int split_one(bool client, uint8_t type, uint16_t payload)
{
    static char bytes[10000];
    char greeting[] = "AMQP\0\0\x9\x1", *at = greeting;
    struct split s;
    struct frame f;
    size_t n = 8;
    split_init(&s, client, 4096);
    if (client)
        ck_assert_int_eq(split_next(&s, &at, &n, &f), 0);
    bytes[0] = (char)type;
    bytes[5] = (char)(payload >> 8);
    bytes[6] = (char)payload;
    bytes[7 + payload] = (char)0xce;
    at = bytes;
    n = 8u + payload;
    int r = split_next(&s, &at, &n, &f);
    bytes[7 + payload] = 0;
    split_fini(&s);
    return r;
}

/* As RabbitMQ has it: who forgets that frame_max counts the frame's own 8 bytes is forgiven. Only
 * RabbitMQ's content headers may be larger. */
START_TEST(frame_max_is_rabbitmqs)
{
    for (uint8_t type = 1; type <= 3; type++) {
        ck_assert_int_eq(split_one(true, type, 4096), 0);
        ck_assert_int_eq(split_one(true, type, 4097), ERR_PROTOCOL);
        ck_assert_int_eq(split_one(false, type, 4097), type == 2 ? 0 : ERR_PROTOCOL);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {any_pieces_make_the_same_frames, a_whole_frame_is_not_copied,
                                  what_is_no_frame_is_refused, frame_max_is_rabbitmqs, NULL};
    return suite_of("split", tests);
}
