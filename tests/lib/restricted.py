"""A RabbitMQ user of the default vhost who lacks some permissions."""
import contextlib

import harness


@contextlib.contextmanager
def _user(configure, write, read):
    harness.evaluate(f"""rabbit_auth_backend_internal:add_user(<<"restricted">>, <<"guest">>, <<"test">>),
        rabbit_auth_backend_internal:set_permissions(<<"restricted">>, <<"/">>, <<"{configure}">>, <<"{write}">>,
                                                     <<"{read}">>, <<"test">>).""")
    try:
        yield harness.AMQP.replace("//guest:", "//restricted:")
    finally:
        harness.evaluate('rabbit_auth_backend_internal:delete_user(<<"restricted">>, <<"test">>).')


def user_without(queue):
    """Yields the URI of a user who may do everything except read this queue."""
    return _user(".*", ".*", f"^(?!{queue}$)")


def application_user():
    """Yields the URI of a user who has no permission on Harbinger's queues and exchanges."""
    return _user(*["^(?!harbinger[.])"] * 3)


def user_without_temporary_queues():
    """Yields the URI of a user who may do everything except declare a queue that RabbitMQ names."""
    return _user("^(?!amq[.]gen)", ".*", ".*")
