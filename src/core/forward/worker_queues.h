/* Spells the entries of the environment variable that tells the worker packages which queues to
 * wrap (docs/workers.md). The module is pure. */
#ifndef HARBINGER_CORE_FORWARD_WORKER_QUEUES_H
#define HARBINGER_CORE_FORWARD_WORKER_QUEUES_H

#define WORKER_QUEUES_VARIABLE "HARBINGER_WORKER_QUEUES"

enum { WORKER_QUEUES_ENTRY_BYTES = 512 }; /* two names of 255 bytes */

/* Whether `work` is harbinger.work.INTAKE, which workers find without being told. */
bool worker_queues_is_default(const char *intake, const char *work);

/* Writes INTAKE or INTAKE=WORK. The variable has no escapes, so this returns false and writes
 * nothing if a name has a comma, an equals sign or a control character, or a space at either end. */
bool worker_queues_entry(const char *intake, const char *work, char out[WORKER_QUEUES_ENTRY_BYTES]);

#endif
