#include "io/proxy/context.h"

#define TOP_BIT (UINT64_C(1) << 63)

void proxy_context_init(struct proxy_context *w, const struct proxy_options *o,
                        const struct proxy_service *s)
{
    *w = (struct proxy_context){.options = *o, .service = *s, .reorders = true};
    w->runtimes.seed = (struct hash_seed){o->seed[0], o->seed[1]};
    list_init(&w->returning);
    list_init(&w->asking);
    list_init(&w->dirty);
    list_init(&w->purging);
    list_init(&w->of_intake);
    list_init(&w->watched);
}

void proxy_context_fini(struct proxy_context *w)
{
    runtimes_fini(&w->runtimes);
}

struct proxy_intake proxy_context_intake(const struct proxy_context *w)
{
    struct proxy_intake intake = {0};
    if (w->service.describe != NULL)
        w->service.describe(w->service.ctx, &intake);
    return intake;
}

uint64_t proxy_context_number(struct proxy_context *w)
{
    return TOP_BIT | ++w->n_numbers;
}
