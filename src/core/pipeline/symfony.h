/* Recognises the messages of Symfony Messenger, and reads the class of one that its default PHP serializer has encoded. */
#ifndef HARBINGER_CORE_PIPELINE_SYMFONY_H
#define HARBINGER_CORE_PIPELINE_SYMFONY_H

#include "base/text.h"
#include "core/pipeline/job.h"

#define SYMFONY_BODY_BYTES 16384 /* the message follows the stamps, which grow with each retry */

/* Writes the class name to `out` and returns it. Returns {NULL, 0} if the body is not a Symfony envelope,
 * or if the name has more than `size` bytes or does not end within the first SYMFONY_BODY_BYTES. */
struct text symfony_message_class(struct text body, char *out, size_t size);

/* Whether Symfony Messenger has sent the job, with either of its serializers. */
bool symfony_is_sender(const struct job *job);

#endif
