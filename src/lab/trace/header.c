#include "lab/trace/header.h"

#include "lab/trace/log_time.h"

#include <ctype.h>
#include <stdio.h>

/* The usual names, the likeliest first. Each word is a list of columns of which a row's first filled one counts. */
#define USUAL_KEY \
    "key task_name task job_type job_class job_name name kind type class function handler job"
#define USUAL_ARRIVAL                                                                          \
    "arrival arrived arrived_at arrival_time enqueued enqueued_at queued queued_at submitted " \
    "submitted_at submit_time published_at sent,received sent_at received_at date_created "    \
    "created "                                                                                 \
    "created_at inserted_at"
#define USUAL_START "start started started_at start_time date_started began begin"
#define USUAL_END                                                                       \
    "end ended ended_at end_time finished finished_at finish_time date_done completed " \
    "completed_at "                                                                     \
    "done_at succeeded,failed,retried"
#define USUAL_ID       "task_id job_id jid message_id uuid id"
#define USUAL_DURATION "duration runtime elapsed elapsed_time execution_time processing_time took"

struct table_header {
    struct conversion *c;
    const struct text *names;
    size_t n;
};

static bool is_word_byte(char c)
{
    return isalnum((unsigned char)c) || (unsigned char)c >= 0x80;
}

/* The last word of a name. A capital after a small letter begins a word. */
static struct text last_word(struct text name)
{
    while (name.n > 0 && !is_word_byte(name.p[name.n - 1]))
        name.n--;
    size_t i = name.n;
    while (i > 0 && is_word_byte(name.p[i - 1])) {
        i--;
        if (i > 0 && isupper((unsigned char)name.p[i]) && islower((unsigned char)name.p[i - 1]))
            break;
    }
    return value_after(name, i);
}

/* "min" and single letters mean other things too, as in duration_min, so they count only in brackets. */
double header_unit_us(struct text name)
{
    struct text word = last_word(name);
    if (word.p == name.p)
        return 0;
    bool bracketed = word.p[-1] == '(' || word.p[-1] == '[';
    return bracketed || !value_is_one_of(word, "m,min,h,d,day,hour,minute") ? value_unit_us(word)
                                                                            : 0;
}

static bool same_letters(struct text a, struct text b)
{
    for (size_t i = 0, k = 0;; i++, k++) {
        while (i < a.n && !is_word_byte(a.p[i]))
            i++;
        while (k < b.n && !is_word_byte(b.p[k]))
            k++;
        if (i == a.n || k == b.n)
            return i == a.n && k == b.n;
        if (tolower((unsigned char)a.p[i]) != tolower((unsigned char)b.p[k]))
            return false;
    }
}

static bool same_without_unit(struct text column, struct text name)
{
    struct text word = last_word(column);
    bool has_unit = header_unit_us(column) > 0 || value_is_one_of(word, "utc,bytes");
    return has_unit && same_letters((struct text){column.p, (size_t)(word.p - column.p)}, name);
}

/* "task_name" names the nested member "fields.task_name". */
static bool same_member(struct text column, struct text name)
{
    const char *dot = column.n > 0 ? memrchr(column.p, '.', column.n) : NULL;
    if (dot == NULL)
        return false;
    column = (struct text){dot + 1, column.n - (size_t)(dot + 1 - column.p)};
    return same_letters(column, name) || same_without_unit(column, name);
}

static bool (*const matches[])(struct text, struct text) = {text_equal, same_letters,
                                                            same_without_unit, same_member};
enum { TOP_LEVEL = 3, NESTED = 4 }; /* how many of the matches to try */

static int column_of(const struct table_header *h, struct text name, int n_matches)
{
    for (int m = 0; m < n_matches; m++)
        for (size_t i = 0; i < h->n; i++)
            if (h->names[i].n <= TRACE_NAME_BYTES || m == 0)
                if (matches[m](h->names[i], name))
                    return (int)i;
    return NO_COLUMN;
}

/* `advice` ends in a semicolon and a blank, or is empty. */
static int no_such_column(const struct table_header *h, const char *what, struct text name,
                          const char *advice)
{
    char all[200];
    size_t n = 0;
    all[0] = '\0';
    for (size_t i = 0; i < h->n && n < sizeof all; i++)
        n += (size_t)snprintf(all + n, sizeof all - n, "%s%.*s", i > 0 ? ", " : "",
                              (int)h->names[i].n, h->names[i].p);
    return conversion_refuse(h->c, "there is no %s '%.*s'; %sthe header has: %s%s", what,
                             (int)name.n, name.p, advice, all, n >= sizeof all ? "..." : "");
}

/* The columns that a list names; none for NULL. */
static int find(const struct table_header *h, const char *list, struct columns *out)
{
    const char *pod = h->c->options->pod;
    out->n = 0;
    for (struct text rest = text_of(list); rest.n > 0;) {
        struct text name = text_cut(&rest, ',');
        bool is_pool = pod != NULL && text_is(name, "pool");
        struct text wanted = is_pool ? text_of(pod) : name;
        int column = column_of(h, wanted, NESTED);
        if (column == NO_COLUMN)
            return no_such_column(h, "column", wanted, "");
        if (out->n == COLUMNS_MAX)
            return err_set(h->c->e, ERR_INVALID, "more than %d columns in one list", COLUMNS_MAX);
        out->is_pool[out->n] = is_pool;
        out->index[out->n++] = column;
    }
    return 0;
}

/* Unless `out` has a column, it gets those of the first word that names any. */
static void guess_among(const struct table_header *h, const char *usual, int n_matches,
                        struct columns *out)
{
    for (bool more = out->n == 0; more;) {
        struct text name = {usual, strcspn(usual, ", ")};
        int column = column_of(h, name, n_matches);
        if (column != NO_COLUMN) {
            out->is_pool[out->n] = false;
            out->index[out->n++] = column;
        }
        more = usual[name.n] == ',' || (usual[name.n] == ' ' && out->n == 0);
        usual += name.n + 1;
    }
}

/* Nested members are tried only if nothing else was found, because a job's arguments can have any name. */
static void guess_all(const struct table_header *h, int n_matches)
{
    struct conversion *c = h->c;
    const struct convert_options *o = c->options;
    guess_among(h, USUAL_KEY, n_matches, &c->key);
    if (o->end == NULL || (o->arrival == NULL && o->start == NULL))
        guess_among(h, USUAL_DURATION, n_matches, &c->duration);
    if (o->end == NULL || o->start != NULL || c->duration.n == 0) {
        guess_among(h, USUAL_ARRIVAL, n_matches, &c->arrival);
        guess_among(h, USUAL_START, n_matches, &c->start);
    }
    guess_among(h, USUAL_END, n_matches, &c->end);
    guess_among(h, "state status", n_matches, &c->state);
    guess_among(h, USUAL_ID, n_matches, &c->id);
    if (o->arrival == NULL && c->arrival.n > 0 &&
        !text_is(h->names[c->arrival.index[0]], "arrival"))
        guess_among(h, "eta", n_matches, &c->eta);
}

/* A record that has a duration was logged at its job's end. Without a level, a record's own "time" may be any time. */
static void guess_log_time(const struct table_header *h)
{
    struct columns level = {0};
    guess_among(h, "level levelname level_name lvl severity", TOP_LEVEL, &level);
    if (level.n > 0)
        guess_among(h, "timestamp time ts asctime datetime", TOP_LEVEL, &h->c->end);
    guess_among(h, LOG_TIME_COLUMN, TOP_LEVEL, &h->c->end);
}

static int check(const struct table_header *h)
{
    const struct conversion *c = h->c;
    const struct convert_options *o = c->options;
    bool has_beginning = c->arrival.n + c->start.n > 0;
    if (c->key.n == 0)
        return no_such_column(h, "column", text_of("key"), "name the kind of job with --key; ");
    if (!has_beginning && (c->end.n == 0 || c->duration.n == 0))
        return no_such_column(h, "column", text_of("arrival"),
                              "name it with --arrival, or the end with --end; ");
    if (c->duration.n == 0 && c->end.n == 0)
        return no_such_column(h, "column", text_of("duration"),
                              "name it with --duration, or the end with --end; ");
    if (c->duration.n > 1 || c->cost.n > 1 || c->size.n > 1 || c->done.n > 1 ||
        (o->arrival != NULL && c->arrival.n > 1))
        return err_set(c->e, ERR_INVALID, "arrival, duration, cost and size take one column each");
    return 0;
}

int header_find(struct conversion *c, const struct text *names, size_t n)
{
    const struct convert_options *o = c->options;
    const struct table_header h = {c, names, n};
    const struct {
        const char *list;
        struct columns *out;
    } wanted[] = {
        {o->key, &c->key},
        {o->producer, &c->producer},
        {o->tenant, &c->tenant},
        {o->fields, &c->fields},
        {o->arrival, &c->arrival},
        {o->start, &c->start},
        {o->end, &c->end},
        {o->end != NULL ? o->cost : NULL, &c->cost},
        {o->duration, &c->duration},
        {o->size, &c->size},
        {o->done, &c->done},
        {NULL, &c->state},
        {NULL, &c->eta},
        {NULL, &c->id},
    };
    c->names = names;
    for (size_t i = 0; i < ARRAY_SIZE(wanted); i++) {
        int r = find(&h, wanted[i].list, wanted[i].out);
        if (r < 0)
            return r;
    }
    if (!o->guess)
        return check(&h);
    guess_all(&h, TOP_LEVEL);
    if (check(&h) < 0)
        guess_all(&h, NESTED);
    if (c->is_sparse && c->arrival.n + c->start.n == 0)
        guess_log_time(&h);
    return check(&h);
}

void header_note(struct conversion *c)
{
    const struct convert_options *o = c->options;
    const struct {
        const char *option, *given;
        const struct columns *columns;
        bool needed;
    } roles[] = {
        {"key", o->key, &c->key, true},
        {"arrival", o->arrival, &c->arrival, true},
        {"start", o->start, &c->start, c->duration.n == 0 || c->arrival.n == 0},
        {"end", o->end, &c->end, c->duration.n == 0 || c->arrival.n + c->start.n == 0},
        {"duration", o->duration, &c->duration, true},
    };
    char text[300] = "";
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_SIZE(roles); i++) {
        for (int k = 0; roles[i].needed && roles[i].given == NULL && k < roles[i].columns->n; k++) {
            struct text name = c->names[roles[i].columns->index[k]];
            if (n < sizeof text && !same_letters(name, text_of(roles[i].option)) &&
                names_valid(name))
                n += (size_t)snprintf(text + n, sizeof text - n, "%s%s%s '%.*s'",
                                      k > 0   ? " or"
                                      : n > 0 ? ", "
                                              : "",
                                      k > 0 ? "" : roles[i].option, k > 0 ? "" : " from",
                                      (int)name.n, name.p);
        }
    }
    if (n > 0)
        conversion_note(c, "reading %s", text);
    if (c->duration.n == 0 && c->start.n == 0)
        conversion_note(c, "durations run from arrival to end and so include any wait; name the "
                           "start with --start");
}
