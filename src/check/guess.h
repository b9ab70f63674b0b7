/* Turns what is known about a queue into a guess for io/amqp/topology.h, so that its first declaration is accepted. Pure. */
#ifndef HARBINGER_CHECK_GUESS_H
#define HARBINGER_CHECK_GUESS_H

#include "check/settings.h"
#include "io/amqp/topology.h"

/* Takes the management API's word. Returns false if that is of no use. */
bool guess_of_settings(const struct settings *s, struct topology_guess *out);

#endif
