"""Sends the commands of `celery control` and `celery inspect` to the one Celery worker of a vhost."""
import json

import pika
from rig import wait_until

_COMMANDS, _REPLIES = "celery.pidbox", "reply.celery.pidbox"
QUESTIONS = ("active", "clock", "conf", "ping", "registered", "report", "reserved", "revoked", "scheduled", "stats")


class Remote:
    def __init__(self, channel):
        self._channel = channel
        channel.exchange_declare(_COMMANDS, "fanout")
        channel.exchange_declare(_REPLIES, "direct")
        self._inbox = channel.queue_declare("", exclusive=True).method.queue
        channel.queue_bind(self._inbox, _REPLIES, self._inbox)
        wait_until(self._is_heard, what="the worker's queue for commands")

    def _is_heard(self):
        try:
            return self.ask("ping")
        except pika.exceptions.UnroutableError:
            return False

    def ask(self, command, **arguments):
        body = {"method": command, "arguments": arguments, "ticket": command,
                "reply_to": {"exchange": _REPLIES, "routing_key": self._inbox}}
        self._channel.basic_publish(_COMMANDS, "", json.dumps(body), mandatory=True,
                                    properties=pika.BasicProperties(content_type="application/json", content_encoding="utf-8"))
        replies = wait_until(lambda: self._channel.basic_get(self._inbox, auto_ack=True)[2], what=f"the reply to {command}")
        reply, = json.loads(replies).values()
        assert not (isinstance(reply, dict) and "error" in reply), f"the reply to {command} {arguments} is {reply}"
        return reply

    def queues(self):
        return sorted(queue["name"] for queue in self.ask("active_queues"))

    def await_queues(self, names):
        wait_until(lambda: self.queues() == names, what=lambda: f"the queues {names}, not {self.queues()}")
