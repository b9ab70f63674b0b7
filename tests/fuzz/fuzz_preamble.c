/*
 * Exercises src/io/proxy/preamble.c on the first bytes of a connection from a load balancer.
 *
 * The result does not depend on how TCP splits the bytes. The parser consumes everything while it asks for
 * more, gives a reason for each error, and accepts only what has a signature.
 */
#include "base/err.h"
#include "fuzz/target.h"
#include "io/proxy/preamble.h"

#include <stdlib.h>
#include <string.h>

struct outcome {
    int result;
    size_t used;
    enum preamble_origin origin;
    char source[ADDRESS_BYTES];
};

static struct outcome parse_in_pieces(struct text data, size_t piece)
{
    struct preamble p = {0};
    struct outcome o = {.result = PREAMBLE_MORE};
    while (o.result == PREAMBLE_MORE && o.used < data.n) {
        size_t n = data.n - o.used < piece ? data.n - o.used : piece;
        size_t used = 0;
        o.result = preamble_feed(&p, (struct text){data.p + o.used, n}, &used);
        if (used > n || (o.result == PREAMBLE_MORE && used != n))
            abort();
        o.used += used;
    }
    if ((o.result == ERR_PROTOCOL) != (p.error != NULL))
        abort();
    o.origin = p.origin;
    if (o.result == 0 && p.origin == PREAMBLE_CLIENT)
        address_print(&p.source, o.source);
    return o;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const size_t pieces[] = {1, 5, 16};
    struct text bytes = {(const char *)data, size};
    struct outcome whole = parse_in_pieces(bytes, size);
    if (whole.result == 0 && !preamble_has_signature(bytes))
        abort();
    for (size_t i = 0; i < ARRAY_SIZE(pieces); i++) {
        struct outcome split = parse_in_pieces(bytes, pieces[i]);
        if (split.result != whole.result || split.used != whole.used ||
            split.origin != whole.origin || strcmp(split.source, whole.source) != 0)
            abort();
    }
    return 0;
}
