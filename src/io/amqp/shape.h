/*
 * What a queue or exchange that exists turns out to be. RabbitMQ tells no properties, but it
 * answers a declaration that differs with 406 and words such as
 *
 *   inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received none but current is the
 *   value '5' of type 'long'
 *
 * and names one difference at a time: so it is declared again with that one taken over, until it is
 * equal or differs in what matters. Pure.
 */
#ifndef HARBINGER_IO_AMQP_SHAPE_H
#define HARBINGER_IO_AMQP_SHAPE_H

#include "base/compiler.h"
#include "base/text.h"

#include <stddef.h>
#include <stdint.h>

/* A text has up to 255 bytes, but only the names of exchanges and routing keys are long. A daemon keeps 14 shapes for each queue. */
enum { SHAPE_EXTRAS = 16, SHAPE_TEXT_BYTES = 256, SHAPE_ALL_TEXT_BYTES = 1024 };

#define SHAPE_DEAD_LETTER_EXCHANGE "x-dead-letter-exchange"
#define SHAPE_DEAD_LETTER_KEY      "x-dead-letter-routing-key"
#define SHAPE_DEAD_LETTER_STRATEGY "x-dead-letter-strategy"

/* Borrows from the broker's words. Values are bare: none, true, 5, dlx. */
struct difference {
    struct text arg, received, exists;
    struct text exists_type; /* longstr, long, bool, ...; absent where the words have none */
};

/* False when the words are of another form, or are cut before the end of the value. */
bool difference_read(const char *words, struct difference *out) MUST_CHECK;

enum shape_kind { SHAPE_TEXT, SHAPE_NUMBER, SHAPE_BOOL };

/* An argument that nobody configured. */
struct shape_extra {
    char name[64];
    uint16_t text_at; /* see shape_text */
    enum shape_kind kind;
    int64_t number; /* SHAPE_NUMBER and SHAPE_BOOL */
};

struct shape {
    char type[128]; /* of an exchange */
    bool transient, auto_delete, internal;
    struct shape_extra extra[SHAPE_EXTRAS];
    size_t n_extra;
    char texts[SHAPE_ALL_TEXT_BYTES]; /* the first one is empty */
    uint16_t n_text_bytes;            /* behind that one */
};

static inline const char *shape_text(const struct shape *s, const struct shape_extra *x)
{
    return s->texts + x->text_at;
}

/* Durable, direct, without arguments. */
void shape_init(struct shape *s);

/* Takes one difference over. False when that cannot be: no room, a type that is not text, number or
 * bool, or something that is taken over already. */
bool shape_take(struct shape *s, const struct difference *d);

/* Adds an argument; `text` NULL means the number. Nothing happens when there is no room. */
void shape_add(struct shape *s, const char *name, const char *text, int64_t number);

/* Adds a boolean argument that is true, if there is room. */
void shape_add_flag(struct shape *s, const char *name);
/* Returns false if there is no such argument. */
bool shape_remove(struct shape *s, const char *name);

/* The argument with this name, or NULL. */
const struct shape_extra *shape_find(const struct shape *s, const char *name);

#endif
