/* Exercises src/core/replica/peer_query.c. A message that is accepted is written again without a change in meaning. */
#include "core/replica/peer_query.h"
#include "fuzz/target.h"

#include <stdlib.h>

static void must(int yes)
{
    if (!yes)
        abort();
}

/* Returns whether the bytes were accepted. */
static bool copy(struct text bytes, struct buf *out)
{
    static struct peer_answers answers;
    struct peer_query call;
    struct peer_answer answer;
    if (peer_query_read(bytes, &call)) {
        must(!peer_answer_read(bytes, &answer) && peer_query_put(out, &call) == 0);
        return true;
    }
    if (!peer_answer_read(bytes, &answer))
        return false;
    answers =
        (struct peer_answers){.round = answer.round, .reports_queue = "reports", .n_consumers = 1};
    peer_answers_add(&answers, &answer);
    must(peer_answers_n_silent(&answers) >= answer.n_peers && peer_answer_put(out, &answer) == 0);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf first = {0}, second = {0};
    if (copy((struct text){(const char *)data, size}, &first)) {
        must(first.n <= PEER_QUERY_MAX_BYTES && copy((struct text){first.p, first.n}, &second));
        must(text_equal((struct text){first.p, first.n}, (struct text){second.p, second.n}));
    }
    buf_fini(&first);
    buf_fini(&second);
    return 0;
}
