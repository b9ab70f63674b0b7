/* Texts and bytes from outside in JSON, which has UTF-8 only. */
#ifndef HARBINGER_IO_HTTP_JSON_H
#define HARBINGER_IO_HTTP_JSON_H

#include <jansson.h>
#include <stddef.h>

/* Text that should be UTF-8; each byte that is not is shown as '?'. NULL: no memory. */
json_t *text_json(const char *text);

/* Adds "payload", or "payload_hex" where it is no UTF-8. */
void text_json_payload(json_t *to, const void *p, size_t n);

#endif
