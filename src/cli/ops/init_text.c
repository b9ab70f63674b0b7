/* The text of the file that `harbinger init` writes. Anyone who can declare a queue chooses its name, so every
 * name is quoted and escaped, in comments too. */
#include "cli/ops/init.h"

#include "config/queues.h"
#include "base/num.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MAX_LEFT_OUT 200 /* that get a comment each */
#define MAX_CALLS    5   /* queues whose worker's line the next steps spell out */

/* Remembers the first failure, so that the text can be written without a check after each line. */
struct init_writer {
    struct buf *out;
    int result;
};

static void put(struct init_writer *w, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Each piece is short: long values go through put_quoted. */
static void put(struct init_writer *w, const char *fmt, ...)
{
    char text[1024];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    if (w->result == 0)
        w->result = buf_append(w->out, text, strlen(text));
}

/* With `ascii`, other bytes are escaped. That is only for comments, because YAML reads \xNN as a character. */
static void put_escaped(struct init_writer *w, const char *text, size_t n, bool ascii)
{
    for (size_t i = 0; i < n; i++) {
        unsigned char ch = (unsigned char)text[i];
        if (ch < 0x20 || ch == 0x7f || (ascii && ch > 0x7f))
            put(w, "\\x%02x", ch);
        else
            put(w, "%s%c", ch == '"' || ch == '\\' ? "\\" : "", ch);
    }
}

static void put_quoted(struct init_writer *w, const char *text, bool ascii)
{
    put(w, "\"");
    put_escaped(w, text, strlen(text), ascii);
    put(w, "\"");
}

static void put_name(struct init_writer *w, const char *name)
{
    put_quoted(w, name, conf_name_problem(name) != NULL);
}

/* The '@' that ends the login in a URI, or NULL. */
static const char *end_of_login(const char *uri)
{
    const char *authority = strstr(uri, "://") + 3;
    return memrchr(authority, '@', strcspn(authority, "/?"));
}

static void put_uri(struct init_writer *w, const char *uri, bool with_user)
{
    const char *authority = strstr(uri, "://") + 3, *at = end_of_login(uri);
    const char *rest = at == NULL ? authority : with_user ? at : at + 1;
    size_t n_user = at != NULL && with_user ? strcspn(authority, ":") : 0;
    n_user = minimum(n_user, (size_t)(rest - authority));
    put(w, "\"");
    put_escaped(w, uri, (size_t)(authority - uri) + n_user, false);
    put_escaped(w, rest, strlen(rest), false);
    put(w, "\"");
}

/* Appends `path`, preceded by the working directory if it is relative. Returns 0, ERR_NOMEM or ERR_SYSTEM. */
static int init_absolute_path(const char *path, struct buf *out)
{
    if (path[0] == '/')
        return buf_printf(out, "%s", path);
    char *directory = getcwd(NULL, 0);
    int r = directory != NULL ? buf_printf(out, "%s/%s", directory, path) : ERR_SYSTEM;
    free(directory);
    return r;
}

/* The daemon will run in another directory. */
static void put_file_option(struct init_writer *w, const char *key, const char *path)
{
    struct buf absolute = {0};
    if (path == NULL || path[0] == '\0')
        return;
    put(w, "  %s: ", key);
    put_quoted(w, init_absolute_path(path, &absolute) == 0 ? absolute.p : path, false);
    put(w, "\n");
    buf_fini(&absolute);
}

static void put_amqp(struct init_writer *w, const struct init_plan *plan)
{
    const struct conf *c = plan->request->conf;
    put(w, "amqp:\n  # For a cluster, list an address for each node.\n  uri:\n");
    for (size_t i = 0; i < c->amqp.uri.n; i++) {
        put(w, "    - ");
        put_uri(w, c->amqp.uri.v[i], true);
        put(w, "\n");
    }
    if (plan->password_file != NULL)
        put(w, "  # Its first line is the password. Under systemd, pass it as a credential: see "
               "docs/reference/queues.md.\n");
    put_file_option(w, "password_file", plan->password_file);
    if (plan->needs_password)
        put(w, "  # The password was not written. Put it into a file, and name that file here:\n"
               "  # password_file: /etc/harbinger/password\n");
    put_file_option(w, "ca_file", c->amqp.ca_file);
    put_file_option(w, "certificate", c->amqp.certificate);
    put_file_option(w, "key", c->amqp.key);
    if (c->amqp.server_name[0] != '\0') {
        put(w, "  server_name: ");
        put_quoted(w, c->amqp.server_name, false);
        put(w, "\n");
    }
    if (!c->amqp.verify)
        put(w, "  verify: false\n");
}

/* A login in this address is usually an administrator's, and is not meant for the daemon. */
static void put_management(struct init_writer *w, const struct conf *c)
{
    const char *uri = c->management.uri;
    bool is_on = uri[0] != '\0' && end_of_login(uri) == NULL;
    put(w, "\n# The management API shows the policies of your queues, which AMQP does not. "
           "Harbinger logs in as\n# the user of amqp.uri, who needs the tag monitoring.\n");
    put(w, "%smanagement:\n%s  uri: ", is_on ? "" : "# ", is_on ? "" : "# ");
    put_uri(w, uri[0] != '\0' ? uri : "http://rabbit.example:15672", false);
    put(w, "\n");
}

static void put_http(struct init_writer *w, const struct conf *c)
{
    put(w, "\n# Metrics and health checks, and commands such as top, keys and why.\nhttp:\n  "
           "listen: ");
    put_quoted(w, c->http.listen, false);
    put(w, "\n");
}

static void put_proxy_listeners(struct init_writer *w, const struct conf *c)
{
    put(w, "\n# Workers connect here instead of to RabbitMQ, with their own user and password. "
           "For workers on\n# other machines use 0.0.0.0, and proxy.certificate for TLS.\n"
           "proxy:\n  listen: ");
    put_quoted(w, c->proxy.listen, false);
    put(w, "\n");
    put_http(w, c);
    put(w, "\n"
           "# gRPC is off. Only gRPC producers and workers need it; 127.0.0.1:50051 is the usual "
           "address.\n"
           "# If you turn it on, also set rpc.token_file: see docs/reference/security.md.\n"
           "rpc:\n"
           "  listen: \"\"\n");
}

/* The option changes every Celery worker in the vhost, so the file only proposes it. */
static void put_celery(struct init_writer *w)
{
    put(w, "\n# Celery uses this RabbitMQ. By default only its task events tell how long tasks "
           "take. To turn them\n"
           "# on in all workers without -E, uncomment these lines. See docs/reference/celery.md.\n"
           "# celery:\n"
           "#   enable_events: true\n");
}

static void put_name_and_note(struct init_writer *w, const struct found_queue *q)
{
    put_name(w, q->name);
    put(w, "%s%s\n", q->note[0] != '\0' ? " # " : "", q->note);
}

static void put_intake(struct init_writer *w, const struct found_queue *q)
{
    put(w, "\n# Your queue. For several queues, see docs/reference/queues.md.\nintake:\n  queue: ");
    put_name_and_note(w, q);
    put(w, "  # Your application declares the queue, with its own arguments.\n  create: false\n");
}

static void put_entry(struct init_writer *w, const struct found_queue *q, const char *home)
{
    put(w, "  - name: ");
    put_name_and_note(w, q);
    if (strcmp(q->vhost, home) == 0)
        return;
    put(w, "    vhost: ");
    put_name(w, q->vhost);
    put(w, "\n");
}

static void put_match_all(struct init_writer *w, const char *vhost)
{
    put(w, "  # Every queue that a worker consumes through the proxy, except reply and control "
           "queues.\n  - match: \"*\"\n");
    if (vhost == NULL)
        return;
    put(w, "    vhost: \"");
    for (const char *p = vhost; *p != '\0'; p++) {
        put(w, "%s", strchr("*?[\\", *p) != NULL ? "\\\\" : ""); /* the value is a glob */
        put_escaped(w, p, 1, false);
    }
    put(w, "\"\n");
}

static void put_left_out(struct init_writer *w, const struct found_queues *found)
{
    size_t n = 0;
    for (const struct found_queue *q = found->v; q < found->v + found->n; q++) {
        if (q->left_out == NULL || ++n > MAX_LEFT_OUT)
            continue;
        put(w, "%s#   ", n == 1 ? "\n# Not listed:\n" : "");
        put_name(w, q->name);
        put(w, " in vhost ");
        put_name(w, q->vhost);
        put(w, ": %s\n", q->left_out);
    }
    if (n > MAX_LEFT_OUT)
        put(w, "#   and %zu more\n", n - MAX_LEFT_OUT);
    if (found->n_reserved > 0)
        put(w, "\n# Skipped as reply or control queues, or as Harbinger's own: %zu\n",
            found->n_reserved);
}

static void put_queues(struct init_writer *w, const struct init_plan *plan)
{
    const struct found_queues *found = plan->found;
    size_t n = found_queues_listed(found);
    put(w, "\n# Remove the queues whose jobs must run in order. An entry can override options, "
           "such as mode.\nqueues:\n");
    if (n == 0 || n > CONF_MAX_QUEUES)
        put_match_all(w, plan->request->vhost);
    for (size_t i = 0; i < found->n && n <= CONF_MAX_QUEUES; i++)
        if (found->v[i].left_out == NULL)
            put_entry(w, &found->v[i], plan->request->conf->vhost);
}

static void put_shell_word(struct init_writer *w, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./";
    const char *quote = word[strspn(word, plain)] != '\0' ? "'" : "";
    put(w, "%s", quote);
    for (; *word != '\0'; word++)
        if (*word == '\'')
            put(w, "'\\''");
        else
            put(w, "%c", *word);
    put(w, "%s", quote);
}

/* Writes `text`, which ends with a command, and the option that makes the command read the new file. */
static void put_command(struct init_writer *w, const struct init_plan *plan, const char *prefix,
                        const char *text)
{
    put(w, "%s  %s -c ", prefix, text);
    put_shell_word(w, plan->path);
    put(w, "\n");
}

static void put_proxy_steps(struct init_writer *w, const struct init_plan *plan, const char *prefix)
{
    put(w, "%s  3. Point your workers at %.100s instead of RabbitMQ. Producers stay as they are.\n",
        prefix, plan->request->conf->proxy.listen);
    put(w,
        "%s     So that they fall back to RabbitMQ and return (see docs/workers.md):\n"
        "%s       Celery: add RabbitMQ as a second address, and -I harbinger_celery "
        "(examples/celery)\n"
        "%s       others: connect through HAProxy (examples/haproxy)\n",
        prefix, prefix, prefix);
    put(w, "%s     Start Celery with -E: Harbinger learns the durations from its task events.\n",
        prefix);
}

/* A worker's line is `start`, the queue, `middle`, the work queue, and `end`. Python and JavaScript read the
 * escapes of put_name as YAML does. */
static const struct worker_call {
    const char *module, *start, *middle, *end;
} worker_calls[] = {
    {"Celery, with celery/harbinger_celery.py",
     "harbinger_celery.use_work_queue(app, queue=", ", work=", ")"},
    {"pika, with python/harbinger_pika.py", "harbinger_pika.consume(url, ", ", handle, work=", ")"},
    {"amqplib, with node/harbinger.mjs", "consume(url, ", ", handle, {work: ", "})"},
};

static void put_work_queue(struct init_writer *w, const struct init_plan *plan,
                           const struct found_queue *q)
{
    const struct conf *c = plan->request->conf;
    struct buf derived = {0};
    if (q == init_sole_intake(c, plan->found))
        put_name(w, c->work.queue);
    else if (conf_derived_name(c->work.queue, q->name, &derived) == 0)
        put_name(w, derived.p);
    else
        w->result = ERR_NOMEM;
    buf_fini(&derived);
}

static void put_calls(struct init_writer *w, const struct init_plan *plan, const char *prefix,
                      const struct worker_call *call)
{
    const struct found_queues *found = plan->found;
    size_t n = 0;
    put(w, "%s       %s:\n", prefix, call->module);
    for (const struct found_queue *q = found->v; q < found->v + found->n; q++) {
        if (q->left_out != NULL || ++n > MAX_CALLS)
            continue;
        put(w, "%s         %s", prefix, call->start);
        put_name(w, q->name);
        put(w, "%s", call->middle);
        put_work_queue(w, plan, q);
        put(w, "%s\n", call->end);
    }
    if (n > MAX_CALLS)
        put(w, "%s         and likewise for the other queues\n", prefix);
}

static void put_sidecar_steps(struct init_writer *w, const struct init_plan *plan,
                              const char *prefix)
{
    put(w,
        "%s  3. Copy a module from /usr/share/doc/harbinger/examples next to your workers, import "
        "it,\n"
        "%s     add the line for their queue, and restart them. Producers stay as they are.\n",
        prefix, prefix);
    for (size_t i = 0; i < ARRAY_SIZE(worker_calls); i++)
        put_calls(w, plan, prefix, &worker_calls[i]);
    put(w,
        "%s     The workers' user must be able to read the work queue and write to "
        "harbinger.reports.\n",
        prefix);
    put(w, "%s     For Celery, the line also turns on the task events, as -E does.\n", prefix);
}

int init_next_steps(const struct init_plan *plan, const char *prefix, struct buf *out)
{
    struct init_writer w = {.out = out};
    put(&w, "%sNext steps:\n", prefix);
    put_command(&w, plan, prefix,
                "1. Review the list of queues, and check the setup: harbinger check");
    put_command(&w, plan, prefix, "2. Start the daemon: harbingerd");
    if (plan->request->conf->backend == CONF_BACKEND_RABBITMQ)
        put_sidecar_steps(&w, plan, prefix);
    else
        put_proxy_steps(&w, plan, prefix);
    if (plan->found->n_celery_signs > 0)
        put(&w,
            "%s     Celery uses this RabbitMQ. Instead of -E, you can uncomment "
            "celery.enable_events in the file.\n",
            prefix);
    put_command(&w, plan, prefix, "4. After a busy period, see the durations: harbinger keys");
    put_command(&w, plan, prefix, "   and the forecast: harbinger gain");
    put(&w, "%s     The page at http://%.100s/ shows the forecast, and what waits.\n", prefix,
        plan->request->conf->http.listen);
    put(&w, "%s  5. Set mode: predictive and send SIGHUP, so that short jobs go first.\n", prefix);
    return w.result;
}

int init_configuration(const struct init_plan *plan, struct buf *out)
{
    static const char sidecar[] = "\n# In shadow mode Harbinger learns how long jobs take, but "
                                  "forwards them in their order.\n"
                                  "mode: shadow\n\n"
                                  "# The sidecar: Harbinger moves each job into a priority queue, "
                                  "the work queue, which it creates.\n"
                                  "backend: rabbitmq\n\n";
    static const char proxy[] =
        "\n# In shadow mode Harbinger learns how long jobs take, but leaves them in RabbitMQ, in "
        "their order.\n"
        "mode: shadow\n\n"
        "# Harbinger delivers the jobs to the workers through its AMQP proxy.\n"
        "backend: harbinger\n\n";
    const struct conf *c = plan->request->conf;
    const struct found_queue *sole = init_sole_intake(c, plan->found);
    struct init_writer w = {.out = out};
    put(&w, "# Written by harbinger init. harbinger.yaml(5) describes all options.\n#\n");
    if (w.result == 0)
        w.result = init_next_steps(plan, "# ", out);
    put(&w, "%s", c->backend == CONF_BACKEND_RABBITMQ ? sidecar : proxy);
    put_amqp(&w, plan);
    put_management(&w, c);
    if (c->backend == CONF_BACKEND_RABBITMQ)
        put_http(&w, c);
    else
        put_proxy_listeners(&w, c);
    if (plan->found->n_celery_signs > 0)
        put_celery(&w);
    if (sole != NULL)
        put_intake(&w, sole);
    else
        put_queues(&w, plan);
    put_left_out(&w, plan->found);
    return w.result;
}
