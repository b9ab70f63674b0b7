"""Controls a puppet: a worker that uses only its library's ordinary API, and does what it is told.

A puppet has one connection and one channel. It reads a command from each line of stdin, and names a job by its body.

    connect URL [IDENTITY]     with TLS, it trusts and presents IDENTITY.pem and .key, or IDENTITY.p12 with the password "puppet"
    open_channel, close_channel
    qos COUNT [global]
    consume QUEUE [FLAG...]    returns the consumer tag. The flags are exclusive, auto_ack, named (the tag is "mine"),
                               preferred (x-priority is 5), serve (the handler acks each job at once, but requeues
                               it if its body begins with "bad") and block (the handler returns only after the next command,
                               which must be ack or reject; aio-pika ignores it).
    cancel TAG
    ack BODY [multiple], nack BODY [multiple] [requeue], reject BODY [requeue]
    publish QUEUE BODY
    move BODY QUEUE            publishes the job with its properties, and acks it
    tx select|commit|rollback
    sync                       a round trip on the channel

At the end of stdin it closes its connection and returns from its main function, without forcing an exit.
It prints events as lines of JSON, with the name in the member "event":

    answer         one for each command, with `result` or `error`
    job            body, tag, consumer, exchange, routing_key, redelivered, headers, and the properties content_type,
                   delivery_mode, priority, correlation_id, reply_to, expiration, message_id, type, user_id and app_id
    cancelled      consumer; RabbitMQ has cancelled it
    recovered      the library has reconnected
    disconnected   the connection has closed, and the library does not reconnect
"""
import contextlib
import json
import os
import subprocess
import threading

LIMIT = 60  # seconds; only a failing test waits so long


class Refused(AssertionError):
    """The library has raised an error."""


class Puppet:
    def __init__(self, command, **settings):
        """`settings` are the package's variables, as in prefetch=1."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("HARBINGER_WORKER_")}
        environment.update({f"HARBINGER_WORKER_{name.upper()}": str(value) for name, value in settings.items()})
        self.process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.PIPE, text=True)
        self.stderr, self._events, self._changed = [], [], threading.Condition()
        self._open_streams = 2
        for arguments in (self.process.stdout, self._events, json.loads), (self.process.stderr, self.stderr, str.rstrip):
            threading.Thread(target=self._read, args=arguments, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        """The end of stdin also ends a process that the puppet has started."""
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()

    def _read(self, stream, into, parse):
        for line in stream:
            with self._changed:
                into.append(parse(line))
                self._changed.notify_all()
        with self._changed:
            self._open_streams -= 1
            self._changed.notify_all()

    def wait(self, condition, what):
        """Waits until the output makes condition() true, and returns its value."""
        with self._changed:
            self._changed.wait_for(lambda: condition() or not self._open_streams, LIMIT)
            assert condition(), f"waited in vain for {what}; jobs: {self.bodies()[-10:]}; stderr: {self.stderr[-5:]}"
            return condition()

    def events(self, name):
        return [event for event in self._events if event["event"] == name]

    def wait_event(self, name, number=1):
        return self.wait(lambda: self.events(name)[number - 1:], f"event {number} of the kind {name}")[0]

    def do(self, *words):
        n_answers, line = len(self.events("answer")), " ".join(map(str, words))
        print(line, file=self.process.stdin, flush=True)
        answer, = self.wait(lambda: self.events("answer")[n_answers:], f"the answer to {line!r}")
        if "error" in answer:
            raise Refused(f"{line}: {answer['error']}")
        return answer.get("result")

    def connect(self, *arguments):
        self.do("connect", *arguments)
        self.do("open_channel")

    def bodies(self):
        return [job["body"] for job in self.events("job")]

    def job(self, body, delivery=1):
        """Waits until the handler has got this job for the given time, and returns the event."""
        return self.wait(lambda: [job for job in self.events("job") if job["body"] == body][delivery - 1:],
                         f"delivery {delivery} of the job {body}")[0]

    def next_job(self, n_seen, patience):
        """The event of the job after the first `n_seen`, or None if it has not come within `patience` seconds."""
        with self._changed:
            return next(iter(self._changed.wait_for(lambda: self.events("job")[n_seen:], patience)), None)

    def finish(self, *bodies):
        for body in bodies:
            self.job(body)
            self.do("ack", body)

    def wait_exit(self):
        self.wait(lambda: not self._open_streams, "the end of the process")
        return self.process.wait(LIMIT)

    def end(self):
        """Lets the worker end by itself, and returns its exit code."""
        self.process.stdin.close()
        return self.wait_exit()
