#include "daemon/backend/backends.h"

#include "config/conf.h"
#include "daemon/backend/embedded.h"
#include "daemon/backend/republish.h"

typedef int backend_constructor(const struct backend_context *context, struct backend **out,
                                struct err *err);

static backend_constructor *const constructors[] = {
    [CONF_BACKEND_RABBITMQ] = republish_new,
    [CONF_BACKEND_HARBINGER] = embedded_new,
};

int backend_new(const struct backend_context *context, struct backend **out, struct err *err)
{
    return constructors[context->conf->backend](context, out, err);
}
