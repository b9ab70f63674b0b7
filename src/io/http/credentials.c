#include "io/http/credentials.h"

#include "base/err.h"
#include "io/net/tls.h"
#include "io/os/secret.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { MAX_PEM_BYTES = 256 * 1024 };

static bool is_set(const char *path)
{
    return path != NULL && path[0] != '\0';
}

/* The buffer gets its full size at once, so that no copy of a key is left behind when it grows. */
static int read_pem(const char *path, struct buf *out, struct err *e)
{
    char *room = buf_extend(out, MAX_PEM_BYTES);
    if (room == NULL)
        return err_plain(e, ERR_NOMEM);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return err_set(e, ERR_SYSTEM, "'%s' cannot be read: %s", path, strerror(errno));
    (void)setvbuf(file, NULL, _IONBF, 0);
    out->n = fread(room, 1, MAX_PEM_BYTES, file);
    room[out->n] = '\0';
    (void)fclose(file);
    return out->n < MAX_PEM_BYTES
               ? 0
               : err_set(e, ERR_INVALID, "'%s' is larger than %d KiB", path, MAX_PEM_BYTES / 1024);
}

/* libmicrohttpd does not say why it refuses a certificate, so tls_listener looks at the files first. */
static int read_tls(const struct http_options *o, struct http_credentials *out, struct err *e)
{
    SSL_CTX *context = NULL;
    int r = tls_listener(o->certificate, o->key, &context, e);
    SSL_CTX_free(context);
    if (r == 0)
        r = read_pem(o->certificate, &out->certificate, e);
    return r < 0 ? r : read_pem(is_set(o->key) ? o->key : o->certificate, &out->key, e);
}

int http_credentials_read(const struct http_options *o, struct http_credentials *out, struct err *e)
{
    *out = (struct http_credentials){0};
    int r = is_set(o->token_file) ? secret_read(o->token_file, &out->token, e) : 0;
    if (r < 0) {
        (void)err_prefix(e, "http.token_file");
        return r;
    }
    r = is_set(o->certificate) ? read_tls(o, out, e) : 0;
    if (r < 0)
        (void)err_prefix(e, "http.certificate");
    return r;
}

void http_credentials_fini(struct http_credentials *c)
{
    buf_wipe(&c->token);
    buf_wipe(&c->certificate);
    buf_wipe(&c->key);
}

static bool same(const struct buf *a, const struct buf *b)
{
    return text_equal(buf_text(a), buf_text(b));
}

bool http_credentials_same_tls(const struct http_credentials *a, const struct http_credentials *b)
{
    return same(&a->certificate, &b->certificate) && same(&a->key, &b->key);
}
