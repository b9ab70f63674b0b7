#include "core/pipeline/routing_key.h"

enum { UUID_BYTES = 36, HASH_MIN_BYTES = 8, TOKEN_MIN_BYTES = 16, TOKEN_MIN_NUMBERS = 3 };

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_hex(char c)
{
    return is_digit(c) || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F');
}

/* Bytes outside ASCII count as letters. */
static bool is_word(char c)
{
    return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           (unsigned char)c >= 0x80;
}

static bool starts_with_uuid(struct text t)
{
    if (t.n < UUID_BYTES || (t.n > UUID_BYTES && is_word(t.p[UUID_BYTES])))
        return false;
    for (size_t i = 0; i < UUID_BYTES; i++) {
        bool dash = i == 8 || i == 13 || i == 18 || i == 23;
        if (dash ? t.p[i] != '-' : !is_hex(t.p[i]))
            return false;
    }
    return true;
}

static bool is_id(struct text word)
{
    size_t digits = 0, hex = 0, numbers = 0;
    for (size_t i = 0; i < word.n; i++) {
        digits += is_digit(word.p[i]);
        hex += is_hex(word.p[i]);
        numbers += is_digit(word.p[i]) && (i == 0 || !is_digit(word.p[i - 1]));
    }
    return digits == word.n || (hex == word.n && word.n >= HASH_MIN_BYTES && digits > 0) ||
           (word.n >= TOKEN_MIN_BYTES && numbers >= TOKEN_MIN_NUMBERS);
}

/* Returns the UUID, the word or the single punctuation mark that `rest` starts with. */
static struct text next_piece(struct text rest, bool *id)
{
    struct text piece = {rest.p, 1};
    *id = starts_with_uuid(rest);
    if (*id) {
        piece.n = UUID_BYTES;
    } else if (is_word(rest.p[0])) {
        while (piece.n < rest.n && is_word(rest.p[piece.n]))
            piece.n++;
        *id = is_id(piece);
    }
    return piece;
}

struct text routing_key_without_ids(struct text key, char *out, size_t size)
{
    size_t n = 0;
    bool has_word = false;
    for (size_t at = 0; at < key.n;) {
        bool id;
        struct text piece = next_piece((struct text){key.p + at, key.n - at}, &id);
        at += piece.n;
        if (id)
            piece = text_of("*");
        if (piece.n > size - n)
            return (struct text){NULL, 0};
        has_word = has_word || is_word(piece.p[0]);
        memcpy(out + n, piece.p, piece.n);
        n += piece.n;
    }
    return has_word ? (struct text){out, n} : (struct text){NULL, 0};
}
