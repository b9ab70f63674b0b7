/* Sentences about what went wrong: the fact, and the option that mends it. */
#include "io/net/tls.h"
#include "io/net/tls_internal.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/sslerr.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static void print_date(const ASN1_TIME *t, char *out, size_t size)
{
    struct tm tm;
    if (ASN1_TIME_to_tm(t, &tm) != 1 || strftime(out, size, "%Y-%m-%d %H:%M UTC", &tm) == 0)
        snprintf(out, size, "an unreadable date");
}

/* The common name, or all of a name that has none. */
static void print_subject(const X509_NAME *name, char *out, size_t size)
{
    if (X509_NAME_get_text_by_NID(name, NID_commonName, out, (int)size) < 0)
        X509_NAME_oneline(name, out, (int)size);
}

void tls_print_name(const GENERAL_NAME *name, char *out, size_t size)
{
    const ASN1_STRING *text = name->d.ia5;
    const unsigned char *p = ASN1_STRING_get0_data(text);
    int n = ASN1_STRING_length(text);
    out[0] = '\0';
    if (name->type == GEN_DNS)
        snprintf(out, size, "%.*s", n, (const char *)p);
    else if (name->type == GEN_IPADD && (n == 4 || n == 16))
        (void)inet_ntop(n == 4 ? AF_INET : AF_INET6, p, out, (socklen_t)size);
}

/* "a.example, 127.0.0.1"; what does not fit is left out. */
static void print_names(X509 *certificate, char *out, size_t size)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    size_t n = 0;
    out[0] = '\0';
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        char one[256];
        tls_print_name(sk_GENERAL_NAME_value(names, i), one, sizeof one);
        if (one[0] == '\0' || n + strlen(one) + 3 > size)
            continue;
        n += (size_t)snprintf(out + n, size - n, "%s%s", n > 0 ? ", " : "", one);
    }
    GENERAL_NAMES_free(names);
    if (n == 0)
        print_subject(X509_get_subject_name(certificate), out, size);
}

static const char *section_of(const struct tls_peer *peer)
{
    return peer->trust->section;
}

/* Whose certificate: of the other end itself, or of an authority above it. */
static void print_whose(X509 *certificate, int depth, char *out, size_t size)
{
    char subject[40];
    print_subject(X509_get_subject_name(certificate), subject, sizeof subject);
    if (depth == 0)
        snprintf(out, size, "its certificate");
    else
        snprintf(out, size, "the certificate of its authority '%s'", subject);
}

static void say_expired(struct tls_peer *peer, X509 *certificate, int depth)
{
    char date[32], whose[80];
    print_date(X509_get0_notAfter(certificate), date, sizeof date);
    print_whose(certificate, depth, whose, sizeof whose);
    if (depth > 0)
        snprintf(peer->why, sizeof peer->why, "%s expired on %s: put a newer one into %s.ca_file",
                 whose, date, section_of(peer));
    else
        snprintf(peer->why, sizeof peer->why,
                 "%s expired on %s: renew it on the server; %s.verify: false would skip the check",
                 whose, date, section_of(peer));
}

static void say_early(struct tls_peer *peer, X509 *certificate, int depth)
{
    char date[32], whose[80];
    print_date(X509_get0_notBefore(certificate), date, sizeof date);
    print_whose(certificate, depth, whose, sizeof whose);
    snprintf(peer->why, sizeof peer->why,
             "%s is not valid before %s: check the clocks; %s.verify: false would skip the check",
             whose, date, section_of(peer));
}

static void say_other_name(struct tls_peer *peer, X509 *certificate)
{
    char names[80];
    print_names(certificate, names, sizeof names);
    snprintf(peer->why, sizeof peer->why,
             "its certificate is for %s, not for %.60s: connect to one of those names, or set "
             "%s.server_name",
             names, peer->name, section_of(peer));
}

static void say_unknown_issuer(struct tls_peer *peer, X509 *certificate)
{
    char issuer[64];
    print_subject(X509_get_issuer_name(certificate), issuer, sizeof issuer);
    snprintf(peer->why, sizeof peer->why,
             "its certificate is signed by '%s', which is not trusted: put that authority's "
             "certificate into %s.ca_file",
             issuer, section_of(peer));
}

int tls_on_verify(int fine, X509_STORE_CTX *store)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls_peer *peer = SSL_get_app_data(ssl);
    X509 *certificate = X509_STORE_CTX_get_current_cert(store);
    int error = X509_STORE_CTX_get_error(store), depth = X509_STORE_CTX_get_error_depth(store);
    if (fine || certificate == NULL)
        return fine;
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED: say_expired(peer, certificate, depth); break;
    case X509_V_ERR_CERT_NOT_YET_VALID: say_early(peer, certificate, depth); break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH: say_other_name(peer, certificate); break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: say_unknown_issuer(peer, certificate); break;
    default:
        snprintf(peer->why, sizeof peer->why, "its certificate is refused: %s (%s.ca_file)",
                 X509_verify_cert_error_string(error), section_of(peer));
    }
    return 0;
}

/* What the other end said of us, or what it is. NULL: nothing special. */
static const char *words_of(int reason)
{
    switch (reason) {
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED: return "it requires a client certificate";
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
        return "it refused the handshake; it may require a client certificate";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return "it does not trust the issuer of the client certificate";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED: return "the client certificate has expired";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE: return "it refused the client certificate";
    default: return NULL;
    }
}

void tls_explain(const struct tls_peer *peer, unsigned long code, char out[TLS_WHY])
{
    int reason = ERR_GET_REASON(code);
    const char *words = words_of(reason), *raw = code != 0 ? ERR_reason_error_string(code) : NULL;
    if (peer->why[0] != '\0')
        snprintf(out, TLS_WHY, "%s", peer->why);
    else if (words != NULL && peer->trust->certificate == NULL)
        snprintf(out, TLS_WHY, "%s", words);
    else if (words != NULL)
        snprintf(out, TLS_WHY, "%s: see %s.certificate and %s.key", words, section_of(peer),
                 section_of(peer));
    else if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_PACKET_LENGTH_TOO_LONG)
        snprintf(out, TLS_WHY, "the server does not speak TLS; check the port");
    else
        snprintf(out, TLS_WHY, "TLS: %s", raw != NULL ? raw : "the other end closed the socket");
}
