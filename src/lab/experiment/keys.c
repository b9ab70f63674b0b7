/*
 * What an experiment says of keys: the level of each, and groups of them.
 *
 * A line of a map of levels may have 4 KiB.
 */
#include "base/num.h"
#include "lab/experiment/simulate.h"
#include "lab/trace/decode.h"
#include "lab/trace/lines.h"
#include "lab/trace/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MAP_LINE_BYTES = 4096 };

void simulate_keys_init(struct simulate_keys *k)
{
    *k = (struct simulate_keys){0};
    names_init(&k->mapped);
    names_init(&k->grouped);
}

/* Adds the name with its value; one that is there already gets the new one. */
static int set_value(struct names *names, uint8_t **values, struct text name, uint8_t value)
{
    uint32_t i;
    bool is_new;
    if (names_add(names, name, &i, &is_new) < 0)
        return ERR_INVALID;
    if (is_new) {
        uint8_t *more = realloc(*values, names->n);
        if (more == NULL)
            return ERR_NOMEM;
        *values = more;
    }
    (*values)[i] = value;
    return 0;
}

int simulate_keys_map(struct simulate_keys *k, struct text key, uint8_t level)
{
    return set_value(&k->mapped, &k->levels, key, level);
}

int simulate_keys_group(struct simulate_keys *k, const char *name, struct text key)
{
    unsigned g = 1;
    while (g <= k->n_groups && strcmp(k->group_names[g], name) != 0)
        g++;
    if (g == SIM_GROUPS || strlen(name) >= SIMULATE_GROUP_BYTES)
        return ERR_INVALID;
    if (g > k->n_groups)
        snprintf(k->group_names[++k->n_groups], SIMULATE_GROUP_BYTES, "%s", name);
    return set_value(&k->grouped, &k->groups, key, (uint8_t)g);
}

static struct text unquoted(struct text t)
{
    t = value_trim(t);
    bool quoted = t.n >= 2 && (*t.p == '"' || *t.p == '\'') && t.p[t.n - 1] == *t.p;
    return quoted ? (struct text){t.p + 1, t.n - 2} : t;
}

/* "KEY: LEVEL"; the last colon counts, since keys may have some. */
static bool split_entry(struct text line, struct text *name, uint64_t *level)
{
    const char *colon = memrchr(line.p, ':', line.n);
    if (colon == NULL)
        return false;
    *name = unquoted((struct text){line.p, (size_t)(colon - line.p)});
    struct text number = unquoted((struct text){colon + 1, line.n - (size_t)(colon + 1 - line.p)});
    return num_parse_u64(number.p, number.n, level) == 0 && *level < HB_LEVELS_MAX;
}

/* A key may contain " #", so that begins a comment only behind a whole entry. */
static int take_map_line(struct simulate_keys *k, struct text line)
{
    struct text name;
    uint64_t level;
    if (line.n == 0 || *line.p == '#' || *line.p == '`' || value_is_one_of(line, "---,...,\x1a"))
        return 0;
    for (size_t n = 1; n <= line.n; n++) {
        bool may_end =
            n == line.n || (line.p[n] == '#' && (line.p[n - 1] == ' ' || line.p[n - 1] == '\t'));
        if (may_end && split_entry((struct text){line.p, n}, &name, &level))
            return simulate_keys_map(k, name, (uint8_t)level);
    }
    return ERR_INVALID;
}

static int take_map(struct simulate_keys *k, struct input *in, struct err *e)
{
    struct lines lines = {.in = in, .max_bytes = MAP_LINE_BYTES};
    struct text line;
    int code;
    while ((code = lines_next(&lines, &line, e)) == 1) {
        code = take_map_line(k, value_trim(line));
        if (code == ERR_NOMEM)
            return err_plain(e, code);
        if (code < 0)
            return err_set(e, code,
                           "%s:%" PRIu64 ": not of the form KEY: LEVEL, with a level from 0 to %d",
                           input_name(in), lines.number, HB_LEVELS_MAX - 1);
    }
    return code;
}

int simulate_keys_load(struct simulate_keys *k, const char *path, struct err *e)
{
    struct input *raw = NULL, *in = NULL;
    int code = input_open(&raw, path, e);
    if (code == 0)
        code = decode_open(&in, raw, NULL, e);
    if (code == 0)
        code = take_map(k, in, e);
    input_close(in);
    input_close(raw);
    return code;
}

void simulate_keys_fini(struct simulate_keys *k)
{
    names_fini(&k->mapped);
    names_fini(&k->grouped);
    free(k->levels);
    free(k->groups);
}
