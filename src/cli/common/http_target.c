#include "cli/common/http_target.h"

#include "io/os/secret.h"

#include <string.h>

/* The TLS module's advice names options of a section of the configuration. This name marks such advice. */
#define SECTION "(command)"

static bool skip(const char **text, const char *prefix)
{
    bool has_it = strncmp(*text, prefix, strlen(prefix)) == 0;
    *text += has_it ? strlen(prefix) : 0;
    return has_it;
}

/* HARBINGER_TOKEN_FILE is not used, because the gRPC token can change things and must not reach another port. If the
 * configuration's token cannot be read, the daemon decides whether that matters. */
static int read_token(struct http_target *t, const struct args *w, const char *configured,
                      struct err *e)
{
    const char *said = args_said(w, "token-file", "HARBINGER_HTTP_TOKEN_FILE");
    const char *path = said != NULL ? said : configured;
    if (path == NULL || path[0] == '\0')
        return 0;
    if (buf_printf(&t->authorization, "Bearer ") < 0)
        return err_plain(e, ERR_NOMEM);
    if (said != NULL)
        return secret_read(path, &t->authorization, e) < 0 ? err_prefix(e, "--token-file") : 0;
    if (secret_read(path, &t->authorization, &t->token_problem) < 0)
        buf_fini(&t->authorization);
    return 0;
}

/* Without an authority, the daemon's own certificate is trusted, whoever has signed it. */
static int read_trust(struct http_target *t, const struct args *w, const struct daemon_port *port,
                      struct err *e)
{
    const char *said = args_said(w, "ca-file", "HARBINGER_CA_FILE");
    bool pins = said == NULL && port->certificate != NULL;
    t->tls.trust = (struct tls_trust){
        .ca_file = pins ? port->certificate : said,
        .server_name = args_text(w, "server-name", port->server_name),
        .section = SECTION,
    };
    if (tls_caller_read(&t->tls, e) < 0)
        return err_prefix(e, pins ? "http.certificate cannot be used, so give --ca-file"
                                  : "--ca-file");
    if (pins)
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(t->tls.ctx), X509_V_FLAG_PARTIAL_CHAIN);
    return 0;
}

int http_target_init(struct http_target *t, const struct args *w, const char *given,
                     const struct daemon_port *port, struct err *e)
{
    static const struct daemon_port plain;
    port = port != NULL ? port : &plain;
    bool has_tls = port->certificate != NULL || skip(&given, "https://") ||
                   (!skip(&given, "http://") && args_given(w, "ca-file"));
    size_t n = strlen(given);
    *t = (struct http_target){0};
    snprintf(t->address, sizeof t->address, "%.*s", (int)(n - (n > 0 && given[n - 1] == '/')),
             given);
    int r = read_token(t, w, port->token_file, e);
    return r == 0 && has_tls ? read_trust(t, w, port, e) : r;
}

int http_target_refused(const struct http_target *t, const char *why, struct err *e)
{
    const char *advice = strstr(why, SECTION) != NULL ? strrchr(why, ':') : NULL;
    if (advice == NULL)
        return err_set(e, ERR_LOST, "%s: %s", t->address, why);
    return err_set(e, ERR_LOST, "%s: %.*s; check http.certificate, --ca-file and --server-name",
                   t->address, (int)(advice - why), why);
}

void http_target_fini(struct http_target *t)
{
    buf_wipe(&t->authorization);
    tls_caller_fini(&t->tls);
}
