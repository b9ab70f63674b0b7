/*
 * Exercises src/io/amqp/deaths.c on any properties. A history that it writes is well formed, and does
 * not change when the job returns without having been dead-lettered.
 */
#include "io/amqp/deaths.h"
#include "fuzz/target.h"
#include "io/amqp/header_names.h"

#include <stdlib.h>

static void must(bool yes)
{
    if (!yes)
        abort();
}

static void is_stable(struct text history)
{
    const struct header headers[] = {{text_of(X_DEATH), 'A', history},
                                     {text_of(X_HARBINGER_DEATHS), 'A', history}};
    struct props_edit edit = {.priority = -1, .add = headers, .n_add = ARRAY_SIZE(headers)};
    struct props props = {0};
    struct buf raw = {0}, again = {0};
    must(props_edit(&props, &edit, &raw) == 0);
    props_parse(&props, (struct text){raw.p, raw.n});
    must(deaths_of(&props, &again) == 0);
    must(text_equal((struct text){again.p, again.n}, history));
    buf_fini(&raw);
    buf_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct props props;
    struct buf history = {0};
    props_parse(&props, (struct text){(const char *)data, size});
    must(deaths_of(&props, &history) == 0);
    if (history.n > 0)
        is_stable((struct text){history.p, history.n});
    buf_fini(&history);
    return 0;
}
