/* The properties of a parked message's copy (parked_rotate.h). Pure. */
#ifndef HARBINGER_CLI_OPS_PARKED_COPY_H
#define HARBINGER_CLI_OPS_PARKED_COPY_H

#include "base/buf.h"
#include "base/compiler.h"
#include "io/amqp/message.h"

/* A header frame cannot be split, so the first form that fits is used. */
enum parked_copy_form {
    PARKED_COPY_WHOLE, /* user_id, CC and the address move into headers, as when the daemon parks */
    PARKED_COPY_BARE,  /* they are left out */
    PARKED_COPY_LEAST, /* so are the headers that dead-lettering has added */
    PARKED_COPY_N_FORMS
};

/* Appends the raw properties to `out`. Returns as props_edit. */
int parked_copy_props(const struct message *m, enum parked_copy_form form, bool persist,
                      struct buf *out) MUST_CHECK;

#endif
