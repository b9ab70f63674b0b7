"""A gRPC client that is generated from the .proto file of release 0.1.0, like the clients that users built then."""
import functools
import importlib
import sys
import tempfile

import harness
import product
from release import V0_1

LIMIT_S = 60


@functools.cache
def need_grpc():
    """The module grpc. Without it, or without the generator of clients, the test is skipped."""
    harness.need("grpc")
    return importlib.import_module("grpc")


@functools.cache
def modules():
    """The generated modules: messages and stubs."""
    need_grpc()
    with tempfile.TemporaryDirectory() as folder:
        product.run(sys.executable, "-m", "grpc_tools.protoc", f"-I{V0_1.folder}", f"--python_out={folder}",
                    f"--grpc_python_out={folder}", "harbinger.proto")
        sys.path.insert(0, folder)
        return importlib.import_module("harbinger_pb2"), importlib.import_module("harbinger_pb2_grpc")


class Client:
    """One producer and one consumer."""

    def __init__(self, channel):
        self.messages, stubs = modules()
        self.stub = stubs.BrokerStub(channel)
        self.producer = self.call("RegisterProducer").producer_id
        self.consumer = self.call("RegisterConsumer").consumer_id

    def call(self, name, **fields):
        return getattr(self.stub, name)(getattr(self.messages, f"{name}Request")(**fields), timeout=LIMIT_S)

    def submit_and_pull(self):
        self.call("Submit", producer_id=self.producer, payload=b"job", headers={"job_type": "mail"})
        return self.call("Pull", consumer_id=self.consumer, timeout_ms=5000).message

    def ack(self, job):
        self.call("Ack", consumer_id=self.consumer, message_id=job.message_id, attempt_token=job.attempt_token, duration_ms=5)

    def nack(self, job):
        self.call("Nack", consumer_id=self.consumer, message_id=job.message_id, attempt_token=job.attempt_token, reason="failed")
