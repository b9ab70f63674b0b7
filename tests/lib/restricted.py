"""A RabbitMQ user of the default vhost who lacks one permission."""
import contextlib

import harness


@contextlib.contextmanager
def user_without(queue):
    """Yields the URI of a user who may do everything except read this queue."""
    harness.evaluate(f"""rabbit_auth_backend_internal:add_user(<<"restricted">>, <<"guest">>, <<"test">>),
        rabbit_auth_backend_internal:set_permissions(<<"restricted">>, <<"/">>, <<".*">>, <<".*">>,
                                                     <<"^(?!{queue}$)">>, <<"test">>).""")
    try:
        yield harness.AMQP.replace("//guest:", "//restricted:")
    finally:
        harness.evaluate('rabbit_auth_backend_internal:delete_user(<<"restricted">>, <<"test">>).')
