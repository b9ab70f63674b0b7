#include "cli/common/daemon_ports.h"

#include "config/queues.h"
#include "io/net/tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <unistd.h>

/* ---- the name in a certificate ---- */

/* The daemon listens at an IP address, but its certificate is usually for the name by which other machines know it. */
static void read_server_name(struct daemon_port *p)
{
    BIO *file = BIO_new_file(p->certificate, "r");
    X509 *x = file != NULL ? PEM_read_bio_X509(file, NULL, NULL, NULL) : NULL;
    GENERAL_NAMES *names = x != NULL ? X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL) : NULL;
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && p->server_name[0] == '\0'; i++)
        tls_print_name(sk_GENERAL_NAME_value(names, i), p->server_name, sizeof p->server_name);
    if (p->server_name[0] == '*') /* a wildcard becomes a name that it matches */
        p->server_name[0] = 'x';
    if (x != NULL && p->server_name[0] == '\0')
        (void)X509_NAME_get_text_by_NID(X509_get_subject_name(x), NID_commonName, p->server_name,
                                        sizeof p->server_name);
    GENERAL_NAMES_free(names);
    X509_free(x);
    BIO_free(file);
    ERR_clear_error();
}

/* ---- ports ---- */

static const char *if_set(const char *option)
{
    return option[0] != '\0' ? option : NULL;
}

static void describe_port(const char *listen, const char *token_file, const char *certificate,
                          struct daemon_port *out)
{
    const char *port = strrchr(listen, ':');
    *out = (struct daemon_port){0};
    if (port == NULL || strcmp(port, ":0") == 0)
        return;
    if (strncmp(listen, "0.0.0.0:", 8) == 0)
        snprintf(out->address, sizeof out->address, "127.0.0.1%s", port);
    else if (strncmp(listen, "[::]:", 5) == 0)
        snprintf(out->address, sizeof out->address, "[::1]%s", port);
    else
        snprintf(out->address, sizeof out->address, "%s", listen);
    out->token_file = if_set(token_file);
    out->certificate = if_set(certificate);
    if (out->certificate != NULL)
        read_server_name(out);
}

/* `auto` depends on the daemon's environment, which is known only for the service. Returns "" for another daemon, such as
 * one that --set describes. */
static const char *socket_of(const struct args *w, const struct conf *c)
{
    if (strcmp(c->admin.socket, CONF_PATH_AUTO) != 0)
        return c->admin.socket;
    return config_file_is_usual(w) && w->n_repeated == 0 ? DAEMON_USUAL_SOCKET : "";
}

/* The Unix socket comes first, because it needs no token. The administrator's token is good for every call. */
void daemon_grpc_port(const struct args *w, const struct conf *c, struct daemon_port *out)
{
    const char *socket = socket_of(w, c);
    const char *token = access(c->admin.token_file, R_OK) == 0 ? c->admin.token_file
                        : access(c->rpc.token_file, R_OK) == 0 ? c->rpc.token_file
                                                               : "";
    *out = (struct daemon_port){0};
    if (!conf_uses_backend(c, CONF_BACKEND_PROXY))
        return;
    if (access(socket, W_OK) == 0)
        snprintf(out->address, sizeof out->address, "unix:%s", socket);
    else
        describe_port(c->rpc.listen, token, c->rpc.certificate, out);
}

static void load(const struct args *w, struct daemon_ports *d)
{
    struct conf_errors errors = {0};
    const struct conf *c = &d->conf;
    int r = config_file_load(w, NULL, &d->conf, &errors);
    d->is_known = true;
    if (r < 0) {
        err_set(&d->problem, r, "%s", errors.line[0]);
        return;
    }
    describe_port(c->http.listen, c->http.token_file, c->http.certificate, &d->http);
    daemon_grpc_port(w, c, &d->grpc);
}

struct daemon_ports *daemon_find(const struct args *w, struct err *e)
{
    struct daemon_ports *d = w->daemon;
    if (!d->is_known)
        load(w, d);
    if (d->problem.code == 0 || !config_file_is_chosen(w))
        return d;
    *e = d->problem;
    return NULL;
}

void daemon_ports_fini(struct daemon_ports *d)
{
    conf_fini(&d->conf);
}

const char *daemon_conf_name(const struct args *w)
{
    const char *path = config_file(w);
    return path != NULL ? path : "the built-in configuration";
}
