"""A replica of a release, played from the messages that the release sent. It talks to one real daemon."""
import time

import pika

import bulletin
import harness
import online

EXCHANGE = "harbinger.reports.replicas"
ID = 0x0123456789ABCDEF  # its leading zero belongs to the routing key
HEARTBEAT_S = 1


def routing_key(replica):
    return f"{replica:016x}"


class Replica:
    """Create it before the daemon starts, so that it misses no message.

    `script` has the recorded messages by name, and keep() adds the daemon's messages to `kept`. Both have the form of
    replicas.json. The replica runs only during wait(): it reads the daemon's messages, sends heartbeats, and answers questions.
    """

    def __init__(self, channel, script, kept):
        self.channel, self.script, self.kept = channel, script, kept
        self.inbox = []  # (message, what it says)
        self.daemon_id = None
        self.daemon_sequence = 0
        self.sequence = 0
        self.heartbeat_at = None  # None while the replica is not running
        self.description = None  # the name of the message that describes its queue at present
        channel.exchange_declare(EXCHANGE, "direct", durable=True, auto_delete=True)
        queue = channel.queue_declare("", exclusive=True).method.queue
        for key in "all", routing_key(ID):
            channel.queue_bind(queue, EXCHANGE, key)
        channel.basic_consume(queue, self._on_message, auto_ack=True)

    def _on_message(self, _, method, properties, body):
        said = bulletin.read(body)
        if said["sender"] == ID:
            return
        self.daemon_id = self.daemon_id or said["sender"]
        harness.equal(said["sender"], self.daemon_id, "the sender")
        # The release skips a message with an old number, and has everything described again after a gap.
        self.daemon_sequence += method.routing_key == "all"
        harness.equal(said["sequence"], self.daemon_sequence if method.routing_key == "all" else 0, "the sequence number")
        self.inbox.append(({"exchange": method.exchange, "routing_key": method.routing_key,
                            "properties": online.set_properties(properties), "body": body.hex()}, said))
        if self.description and any(queue["asks"] for queue in said["queues"]):
            self.play(self.description)

    def play(self, name):
        message = self.script[name]
        data, to_all = bytes.fromhex(message["body"]), message["routing_key"] == "all"
        self.sequence += to_all
        self.channel.basic_publish(message["exchange"], "all" if to_all else routing_key(self.daemon_id),
                                   bulletin.readdressed(data, ID, self.sequence if to_all else 0, self.daemon_id),
                                   pika.BasicProperties(**message["properties"]))
        self.heartbeat_at = None if bulletin.read(data)["leaving"] else time.monotonic() + HEARTBEAT_S

    def describe(self, name):
        """Plays a message, and repeats it whenever the daemon asks. None stops the repetition."""
        self.description = name
        if name:
            self.play(name)

    def wait(self, condition, what):
        def step():
            self.channel.connection.process_data_events(0)
            if self.heartbeat_at and time.monotonic() >= self.heartbeat_at:
                self.play("heartbeat")
            return condition()
        return harness.wait_until(step, what=what)

    def keep(self, name, accepts):
        """Keeps the daemon's next message that `accepts`, which gets what the message says. Earlier ones are dropped."""
        def search():
            while self.inbox:
                message, said = self.inbox.pop(0)
                if accepts(said):
                    return message
            return None
        self.kept[name] = self.wait(search, f"the daemon's message {name!r}")

    def keep_about_queue(self, name, accepts):
        self.keep(name, lambda said: any(map(accepts, said["queues"])))
