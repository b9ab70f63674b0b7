/* Exercises src/core/replica/roll_call.c. A message that is accepted is written again without a change in meaning. */
#include "core/replica/roll_call.h"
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
    static struct roll roll;
    struct roll_call call;
    struct roll_answer answer;
    if (roll_call_read(bytes, &call)) {
        must(!roll_answer_read(bytes, &answer) && roll_call_put(out, &call) == 0);
        return true;
    }
    if (!roll_answer_read(bytes, &answer))
        return false;
    roll = (struct roll){.round = answer.round, .reports_queue = "reports", .n_consumers = 1};
    roll_add(&roll, &answer);
    must(roll_n_silent(&roll) >= answer.n_peers && roll_answer_put(out, &answer) == 0);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf first = {0}, second = {0};
    if (copy((struct text){(const char *)data, size}, &first)) {
        must(first.n <= ROLL_CALL_MAX_BYTES && copy((struct text){first.p, first.n}, &second));
        must(text_equal((struct text){first.p, first.n}, (struct text){second.p, second.n}));
    }
    buf_fini(&first);
    buf_fini(&second);
    return 0;
}
