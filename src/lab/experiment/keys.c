/* What an experiment says of keys: the level of each, and groups of them. */
#include "base/num.h"
#include "lab/experiment/simulate.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

static struct text trimmed(struct text t)
{
    while (t.n > 0 && strchr(" \t\r\n", t.p[t.n - 1]) != NULL)
        t.n--;
    while (t.n > 0 && strchr(" \t", *t.p) != NULL)
        t = (struct text){t.p + 1, t.n - 1};
    return t;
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

/* "KEY: LEVEL"; the last colon counts, since keys may have some. */
static int take_map_line(struct simulate_keys *k, struct text line)
{
    const char *colon = memrchr(line.p, ':', line.n);
    uint64_t level;
    if (colon == NULL)
        return ERR_INVALID;
    struct text name = trimmed((struct text){line.p, (size_t)(colon - line.p)});
    struct text number = trimmed((struct text){colon + 1, line.n - (size_t)(colon + 1 - line.p)});
    if (num_parse_u64(number.p, number.n, &level) < 0 || level >= HB_LEVELS_MAX)
        return ERR_INVALID;
    return simulate_keys_map(k, name, (uint8_t)level);
}

static int take_map(struct simulate_keys *k, FILE *f, const char *path, struct err *e)
{
    char *line = NULL;
    size_t room = 0, number = 0;
    int code = 0;
    for (ssize_t n; code == 0 && (n = getline(&line, &room, f)) >= 0;) {
        struct text t = trimmed((struct text){line, (size_t)n});
        number++;
        if (t.n == 0 || *t.p == '#')
            continue;
        code = take_map_line(k, t);
        if (code == ERR_NOMEM)
            err_set(e, code, "%s", err_name(code));
        else if (code < 0)
            err_set(e, code, "%s:%zu: not of the form KEY: LEVEL", path, number);
    }
    if (code == 0 && ferror(f))
        code = err_set(e, ERR_SYSTEM, "%s: %s", path, strerror(errno));
    free(line);
    return code;
}

int simulate_keys_load(struct simulate_keys *k, const char *path, struct err *e)
{
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return err_set(e, ERR_SYSTEM, "%s: %s", path, strerror(errno));
    int code = take_map(k, f, path, e);
    fclose(f);
    return code;
}

void simulate_keys_fini(struct simulate_keys *k)
{
    names_fini(&k->mapped);
    names_fini(&k->grouped);
    free(k->levels);
    free(k->groups);
}
