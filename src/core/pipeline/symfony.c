/*
 * The body is the output of PHP's serialize() with a backslash added before each quote, backslash and NUL:
 *
 *   O:36:\"Symfony\\Component\\Messenger\\Envelope\":2:{ STAMPS ...Envelope\0message\";O:8:\"App\\Ping\":...
 *
 * The name of the envelope's private property `message` contains a NUL, which ordinary data does not. A
 * search for that name therefore finds the message without parsing the stamps.
 */
#include "core/pipeline/symfony.h"
#include "base/num.h"

static const char envelope[] = "O:36:\\\"Symfony\\\\Component\\\\Messenger\\\\Envelope\\\"";
static const char property[] = "Envelope\\0message\\\";O:";

/* The PHP serializer encodes a body that is not UTF-8 in Base64. The JSON serializer puts the stamps into headers. */
bool symfony_is_sender(const struct job *job)
{
    struct text name, value;
    for (size_t at = 0;
         job->next_header != NULL && job->next_header(job->message, &at, &name, &value);)
        if (text_begins_with(name, "X-Message-Stamp-"))
            return true;
    return text_begins_with(job->body, envelope) ||
           text_begins_with(job->body, "TzozNjpcIlN5bWZvbnlcXENv");
}

/* Returns the position after the property's name, or body.n if there is none. */
static size_t find_message(struct text body)
{
    size_t n = sizeof property - 1;
    for (size_t at = 0; body.n - at >= n; at++) {
        const char *first = memchr(body.p + at, property[0], body.n - at - n + 1);
        if (first == NULL)
            break;
        at = (size_t)(first - body.p);
        if (memcmp(first, property, n) == 0)
            return at + n;
    }
    return body.n;
}

struct text symfony_message_class(struct text body, char *out, size_t size)
{
    const struct text absent = {NULL, 0};
    if (!text_begins_with(body, envelope))
        return absent;
    body.n = minimum(body.n, SYMFONY_BODY_BYTES);

    size_t at = find_message(body), n = 0;
    while (at < body.n && body.p[at] >= '0' && body.p[at] <= '9')
        at++;
    if (body.n - at < 3 || memcmp(body.p + at, ":\\\"", 3) != 0)
        return absent;
    for (at += 3; at + 1 < body.n; at++) {
        if (body.p[at] == '\\' && body.p[++at] != '\\')
            return body.p[at] == '"' ? (struct text){out, n} : absent;
        if (n == size)
            break;
        out[n++] = body.p[at];
    }
    return absent;
}
