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

static void is_stable(struct text history, const struct deaths_view *v)
{
    const struct header headers[] = {{text_of(X_DEATH), 'A', history},
                                     {text_of(X_HARBINGER_DEATHS), 'A', history}};
    struct props_edit edit = {.priority = -1, .add = headers, .n_add = ARRAY_SIZE(headers)};
    struct props props = {0};
    struct buf raw = {0}, again = {0};
    must(props_edit(&props, &edit, &raw) == 0);
    props_parse(&props, (struct text){raw.p, raw.n});
    must(deaths_of(&props, v, &again) == 0);
    must(v->is_continued || text_equal((struct text){again.p, again.n}, history));
    buf_fini(&raw);
    buf_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct props props;
    struct buf history = {0};
    struct latest_death latest;
    const struct deaths_view *v =
        &(struct deaths_view){text_of("jobs"), text_of("work"), size % 2 == 1, size % 4 >= 2};
    props_parse(&props, (struct text){(const char *)data, size});
    must(deaths_of(&props, v, &history) == 0);
    must(deaths_latest(&props, &latest) || history.n == 0);
    must(!deaths_show_forwarding(&props) || deaths_latest(&props, &latest));
    if (history.n > 0)
        is_stable((struct text){history.p, history.n}, v);
    buf_fini(&history);
    return 0;
}
