/* Build tool: prints what is generated from conf_table. `conf_gen yaml|man|help|keys` */
#include "base/buf.h"
#include "config/conf.h"
#include "config/conf_doc.h"
#include "config/conf_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int print_keys(const struct conf *c, struct buf *out)
{
    (void)c;
    int r = 0;
    for (size_t i = 0; r == 0 && i < conf_n_options; i++)
        if (!conf_is_retired(&conf_options[i]))
            r = buf_printf(out, "%s\n", conf_options[i].key);
    return r;
}

/* The list of queues has no default, and the daemon would refuse a sample without one. */
static int print_sample(const struct conf *defaults, struct buf *out)
{
    static const char text[] = "queues: [{name: jobs}]";
    struct conf sample;
    struct conf_errors errors = {0};
    (void)defaults;
    int r = conf_load_text("the sample", text, strlen(text), &sample, &errors);
    r = r < 0 ? r : conf_print(&sample, out);
    conf_fini(&sample);
    return r;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*print)(const struct conf *c, struct buf *out);
    } outputs[] = {
        {"yaml", print_sample},
        {"man", conf_doc_man},
        {"help", conf_doc_help},
        {"keys", print_keys},
    };
    struct conf defaults;
    struct buf out = {0};
    int r = conf_init_defaults(&defaults);
    for (size_t i = 0; r == 0 && argc == 2 && i < ARRAY_SIZE(outputs); i++)
        if (strcmp(argv[1], outputs[i].name) == 0)
            r = outputs[i].print(&defaults, &out);
    bool done =
        r == 0 && out.n > 0 && fwrite(out.p, 1, out.n, stdout) == out.n && fflush(stdout) == 0;
    buf_fini(&out);
    conf_fini(&defaults);
    if (!done)
        fputs("usage: conf_gen yaml|man|help|keys\n", stderr);
    return done ? EXIT_SUCCESS : EXIT_FAILURE;
}
