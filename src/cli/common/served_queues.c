#include "cli/common/served_queues.h"

#include "cli/common/answer.h"
#include "cli/common/cli.h"

#include <string.h>

#define MAX_NAMED 40

/* Returns NULL if memory is short. */
static json_t *in_vhost(const json_t *queues, const char *vhost)
{
    json_t *chosen = json_array(), *one;
    size_t i;
    json_array_foreach(queues, i, one)
    {
        if ((vhost == NULL || strcmp(answer_text(one, "vhost"), vhost) == 0) &&
            json_array_append(chosen, one) < 0) {
            json_decref(chosen);
            return NULL;
        }
    }
    return chosen;
}

json_t *served_queues(const struct args *w, int *code)
{
    struct args about_all = *w;
    json_t *status = NULL;
    args_set(&about_all, "vhost", NULL);
    *code = queue_options_check(w);
    if (*code == CLI_OK && !args_given(w, "queue"))
        status = http_get(&about_all, "/status", code);
    if (*code != CLI_OK)
        return NULL;
    json_t *chosen = in_vhost(json_object_get(status, "queues"), args_text(w, "vhost", NULL));
    json_decref(status);
    if (chosen != NULL && json_array_size(chosen) <= 1) {
        json_decref(chosen);
        chosen = json_pack("[n]");
    }
    if (chosen == NULL)
        *code = cli_no_memory();
    return chosen;
}

json_t *served_queue_get(const struct args *w, const json_t *queue, const char *path, int *code)
{
    struct args about = *w;
    if (json_is_object(queue)) {
        args_set(&about, "queue", answer_text(queue, "name"));
        args_set(&about, "vhost", answer_text(queue, "vhost"));
    }
    return http_get(&about, path, code);
}

void served_queue_tag(const json_t *queue, json_t *answer)
{
    (void)json_object_set(answer, "queue", json_object_get(queue, "name"));
    (void)json_object_set(answer, "vhost", json_object_get(queue, "vhost"));
}

static void print_name(FILE *f, const char *before, const json_t *queue, const char *after)
{
    fputs(before, f);
    answer_write_name(f, answer_text(queue, "name"), answer_text(queue, "vhost"));
    fputs(after, f);
}

void served_queue_print(const json_t *queue)
{
    if (json_is_object(queue))
        print_name(stdout, "", queue, ":\n");
}

void served_queues_name_others(const json_t *queues)
{
    size_t n = json_array_size(queues);
    if (n > 1)
        print_name(stderr, "harbinger: this is only about ", json_array_get(queues, 0),
                   "; add --queue NAME for these:\n");
    for (size_t i = 1; i < n && i <= MAX_NAMED; i++)
        print_name(stderr, "  ", json_array_get(queues, i), "\n");
    if (n > MAX_NAMED + 1)
        fprintf(stderr, "  and %zu more\n", n - MAX_NAMED - 1);
}
