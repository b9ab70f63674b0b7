/* harbinger replay: takes a daemon's decisions again, with its configuration or another. */
#include "cli/common/cli.h"
#include "cli/common/rabbit.h"
#include "cli/lab/trace.h"
#include "config/conf_table.h"
#include "config/to_pipeline.h"
#include "lab/sim/replay.h"
#include "lab/trace/lines.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

const struct command_option cli_replay_options[] = {
    RABBIT_OPTIONS,
    {"out", "FILE", "write the journal with the new decisions to FILE"},
    {"json", NULL, "print one JSON object instead of text"},
    {0},
};

struct files {
    struct input *in;
    FILE *out; /* NULL for none */
    const char *out_name;
};

static int bad_line(const struct files *f, uint64_t number, struct err *e)
{
    err_prefix(e, "%s:%" PRIu64, input_name(f->in), number);
    return cli_failed(e);
}

static bool write_line(const struct files *f, struct buf *line)
{
    bool written = f->out == NULL || fwrite(line->p, 1, line->n, f->out) == line->n;
    buf_reset(line);
    return written;
}

/* ---- the journal ---- */

static int take_line(struct sim_replay *r, const struct lines *lines, struct text line,
                     const struct files *f, struct buf *now)
{
    struct err e;
    if (lines->cut) {
        err_set(&e, ERR_INVALID, "the line is cut off");
        return bad_line(f, lines->number, &e);
    }
    if (sim_replay_line(r, line, f->out != NULL ? now : NULL, &e) < 0)
        return bad_line(f, lines->number, &e);
    return write_line(f, now) ? CLI_OK : cli_failed_file(f->out_name);
}

static int take_all(struct sim_replay *r, const struct files *f)
{
    struct lines lines = {.in = f->in};
    struct text line;
    struct buf now = {0};
    struct err e;
    int code = CLI_OK, more = 0;
    while (code == CLI_OK && (more = lines_next(&lines, &line, &e)) == 1)
        code = take_line(r, &lines, line, f, &now);
    buf_fini(&now);
    if (more == 0 && lines.number == 0)
        more = err_set(&e, ERR_INVALID, "%s: the journal is empty", input_name(f->in));
    return more < 0 ? cli_failed(&e) : code;
}

/* ---- what came out ---- */

static int print(const struct args *w, const struct sim_replay *r)
{
    struct sim_replay_counts c;
    sim_replay_counts(r, &c);
    if (args_given(w, "json"))
        return cli_trace_print_json(json_pack(
            "{s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "jobs", (json_int_t)c.jobs, "learned",
            (json_int_t)c.learned, "timeouts", (json_int_t)c.timeouts, "without_key",
            (json_int_t)c.without_key, "other_level", (json_int_t)c.other_level, "other_estimate",
            (json_int_t)c.other_estimate, "first_other_line", (json_int_t)c.first_other));
    printf("%" PRIu64 " jobs, %" PRIu64 " without a key; %" PRIu64 " durations learned, %" PRIu64
           " timeouts\n",
           c.jobs, c.without_key, c.learned, c.timeouts);
    printf("jobs with another level now: %" PRIu64 ", with another estimate: %" PRIu64,
           c.other_level, c.other_estimate);
    if (c.first_other > 0)
        printf(", the first one in line %" PRIu64, c.first_other);
    puts("");
    return CLI_OK;
}

static int replay(const struct args *w, struct sim_replay *r, struct files *f)
{
    if (f->out_name != NULL && (f->out = fopen(f->out_name, "we")) == NULL)
        return cli_failed_file(f->out_name);
    int code = take_all(r, f);
    if (f->out != NULL && fclose(f->out) != 0 && code == CLI_OK)
        code = cli_failed_file(f->out_name);
    return code == CLI_OK ? print(w, r) : code;
}

/* The mode is the journal's own, unless the configuration names one. */
static struct sim_replay *replay_for(const struct conf *c, struct err *e)
{
    struct hb_predictor_options o;
    struct pipeline_rules rules;
    conf_predictor_options(c, &o);
    rules_of(c, &rules);
    struct sim_replay *r = sim_replay_new(&o, e);
    bool sets_mode = c->place[conf_table_find("mode", strlen("mode"))].by != CONF_BY_DEFAULT;
    if (r != NULL)
        sim_replay_set_rules(r, &rules, sets_mode);
    return r;
}

int cli_replay(struct args *w)
{
    struct conf conf;
    struct err e;
    if (w->n_operands != 1)
        return args_usage(w, "name one journal, or - for standard input");
    struct files f = {.out_name = args_text(w, "out", NULL)};
    int code = queue_load_one(w, false, &conf);
    if (code != CLI_OK)
        return code;
    struct sim_replay *r = replay_for(&conf, &e);
    code =
        r != NULL && input_open(&f.in, w->operands[0], &e) == 0 ? replay(w, r, &f) : cli_failed(&e);
    input_close(f.in);
    sim_replay_free(r);
    conf_fini(&conf);
    return code;
}
