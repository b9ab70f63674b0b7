/*
 * Exercises src/config: the YAML reader, the values, the agreement of the options and the printer.
 *
 * Whatever is refused leaves nothing behind and says why; whatever is accepted is printed and read
 * back as the same configuration (URIs apart, as their passwords are hidden). Every named queue of an
 * accepted list can be resolved.
 */
#include "config/queues.h"
#include "fuzz/target.h"

#include <stdlib.h>
#include <string.h>

static void must(int yes)
{
    if (!yes)
        abort();
}

static void prints_and_reads_back(const struct conf *c)
{
    struct buf out = {0};
    struct conf again;
    struct conf_errors errors = {0};
    struct conf_change changes[CONF_MAX_OPTIONS];
    must(conf_print(c, &out) == 0);
    must(conf_load_text("printed", out.p, out.n, &again, &errors) == 0);
    size_t n = conf_diff(c, &again, changes);
    for (size_t i = 0; i < n; i++)
        must(strcmp(changes[i].key, "amqp.uri") == 0 ||
             strcmp(changes[i].key, "management.uri") == 0);
    must(again.queues.present == c->queues.present && again.queues.n == c->queues.n);
    conf_fini(&again);
    buf_fini(&out);
}

static void resolves(const struct conf *c)
{
    for (size_t i = 0; i < c->queues.n; i++) {
        const struct conf_entry *e = &c->queues.v[i];
        struct conf q;
        if (e->name == NULL)
            continue;
        must(conf_entry_for(c, e->vhost, e->name) == e);
        must(conf_for_queue(c, e, e->vhost, e->name, &q, NULL) == 0);
        must(strlen(q.work.queue) <= 255);
        conf_fini(&q);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct conf c;
    struct conf_errors errors = {0};
    int r = conf_load_text("fuzz", (const char *)data, size, &c, &errors);
    must((r < 0) == (errors.n > 0));
    must((r < 0) == (c.instance == NULL));
    if (r == 0) {
        prints_and_reads_back(&c);
        resolves(&c);
    }
    conf_fini(&c);
    return 0;
}
