#include "config/to_tls.h"

struct tls_trust trust_of(const struct conf *c)
{
    return (struct tls_trust){
        .ca_file = c->amqp.ca_file,
        .server_name = c->amqp.server_name,
        .certificate = c->amqp.certificate,
        .key = c->amqp.key,
        .anyone = !c->amqp.verify,
        .section = "amqp",
    };
}

int trust_read(const struct conf *c, struct tls_caller *out, struct err *e)
{
    *out = (struct tls_caller){.trust = trust_of(c)};
    return conf_has_tls(c) && tls_caller_read(out, e) < 0 ? err_prefix(e, "amqp.uri") : 0;
}
