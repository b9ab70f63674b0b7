#include "core/pipeline/key.h"

#include "base/err.h"

#include <harbinger/predictor.h>

/* Appends and returns true, or leaves the key alone when it would pass the limit. */
static bool append(struct key *k, const char *p, size_t n)
{
    if (n > KEY_MAX_BYTES - k->n)
        return false;
    memcpy(k->raw + k->n, p, n);
    k->n += n;
    return true;
}

static bool append_part(struct key *k, struct text part)
{
    static const char separator = KEY_SEPARATOR;
    if (part.n + 1 > KEY_MAX_BYTES - k->n)
        return false;
    return append(k, &separator, 1) && append(k, part.p, part.n);
}

static void append_size_bin(struct key *k, double size, bool has_label)
{
    char bin[HB_SIZE_LABEL_MAX];
    size_t n_bin = hb_size_label(size, bin);
    size_t n_plain = k->n;
    if ((!has_label && !append_part(k, text_of(""))) ||
        !append_part(k, (struct text){bin, n_bin})) {
        k->n = n_plain;
        return;
    }
    k->n_parent = n_plain;
}

void key_of(const struct key_rules *rules, const struct job *job, struct key *out,
            struct key_part *label, char scratch[JOB_SCRATCH_BYTES])
{
    char producer_scratch[JOB_SCRATCH_BYTES];
    struct text producer =
        key_source_first(rules->producer, rules->n_producer, job, producer_scratch).text;
    if (producer.n == 0)
        producer = text_of("-");
    *label = key_source_label(rules->label, rules->n_label, job, scratch);
    bool has_label = label->text.n > 0;

    out->n = out->n_parent = 0;
    if (!append(out, producer.p, producer.n) || (has_label && !append_part(out, label->text))) {
        out->n = 0;
        return;
    }
    if (rules->families && has_label)
        out->n_parent = producer.n + 1;
    double size;
    if (rules->size.kind != KEY_NONE && key_source_size(&rules->size, job, &size))
        append_size_bin(out, size, has_label);
}

/* The unreserved characters of RFC 3986; everything else is escaped, '/' and '%' among it. */
static bool is_plain(unsigned char c)
{
    return text_is_alnum((char)c) || c == '-' || c == '_' || c == '.' || c == '~';
}

struct text key_cut_part(struct text *key)
{
    if (key->p == NULL)
        return *key;
    const char *end = key->n > 0 ? memchr(key->p, KEY_SEPARATOR, key->n) : NULL;
    struct text part = {key->p, end != NULL ? (size_t)(end - key->p) : key->n};
    *key = end != NULL ? (struct text){end + 1, key->n - part.n - 1} : (struct text){NULL, 0};
    return part;
}

size_t key_print(const struct key *k, char out[KEY_PRINT_BYTES])
{
    static const char hex[] = "0123456789ABCDEF";
    size_t n = 0;
    for (size_t i = 0; i < k->n; i++) {
        unsigned char c = (unsigned char)k->raw[i];
        if (c == KEY_SEPARATOR) {
            out[n++] = '/';
        } else if (is_plain(c)) {
            out[n++] = (char)c;
        } else {
            out[n++] = '%';
            out[n++] = hex[c >> 4];
            out[n++] = hex[c & 15];
        }
    }
    out[n] = '\0';
    return n;
}

/* One byte of the raw key from printed[*i], which moves on. False: not a printed key. */
static bool next_byte(struct text printed, size_t *i, char *out)
{
    bool escaped = printed.p[*i] == '%';
    int c = text_unescape(printed, i);
    *out = (char)c;
    if (escaped)
        return c >= 0x20 && c != 0x7f;
    if (c == '/')
        *out = KEY_SEPARATOR;
    return c == '/' || is_plain((unsigned char)c);
}

int key_parse(struct text printed, bool families, struct key *out)
{
    struct key k = {0};
    size_t separators = 0, second = 0, first = 0;
    for (size_t i = 0; i < printed.n;) {
        char byte;
        if (!next_byte(printed, &i, &byte) || !append(&k, &byte, 1))
            return ERR_INVALID;
        if (byte == KEY_SEPARATOR) {
            separators++;
            *(separators == 1 ? &first : &second) = k.n - 1;
        }
    }
    if (k.n == 0 || separators > 2)
        return ERR_INVALID;
    if (separators == 1 && families && first + 1 < k.n)
        k.n_parent = first + 1;
    if (separators == 2)
        k.n_parent = second == first + 1 ? first : second;
    *out = k;
    return 0;
}
