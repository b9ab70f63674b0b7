"""A tracing agent on OpenTelemetry's own API, SDK and base class. At the exit, it writes its spans to the file $SPANS.

conda-forge has no instrumentation for pika or aio-pika. This one wraps the same members as opentelemetry-instrumentation-pika and
-aio-pika, and chooses names and parents as they do.
"""
import atexit
import json
import os
import pathlib

import wrapt
from opentelemetry import context, propagate, trace
from opentelemetry.instrumentation.instrumentor import BaseInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

exporter, provider = InMemorySpanExporter(), TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(exporter))
tracer = provider.get_tracer(__name__)


def write_spans():
    names = {span.context.span_id: span.name for span in exporter.get_finished_spans()}
    spans = [[span.name, names[span.parent.span_id] if span.parent else ""] for span in exporter.get_finished_spans()]
    pathlib.Path(os.environ["SPANS"]).write_text(json.dumps(spans))


def receiving(delivery, parent):
    return tracer.start_as_current_span(f"{delivery.exchange or delivery.routing_key} receive", parent, trace.SpanKind.CONSUMER)


def sending(exchange, routing_key):
    return tracer.start_as_current_span(f"{exchange or routing_key} send", kind=trace.SpanKind.PRODUCER)


def pika_channel(open_channel, _connection, args, kwargs):
    """Wraps each channel by itself. Only a BlockingChannel's consumers get spans."""
    def handle(handler, _instance, args, _kwargs):
        with receiving(args[1], propagate.extract(args[2].headers or {}) or context.get_current()):
            return handler(*args)

    def consume(basic_consume, _instance, args, kwargs):
        tag = basic_consume(*args, **kwargs)
        info = getattr(channel, "_consumer_infos", {}).get(tag)
        if info and info.on_message_callback:
            info.on_message_callback = wrapt.FunctionWrapper(info.on_message_callback, handle)
        return tag

    def publish(exchange, routing_key, *args, **kwargs):
        with sending(exchange, routing_key):
            return basic_publish(exchange, routing_key, *args, **kwargs)

    channel = open_channel(*args, **kwargs)
    basic_publish, channel.basic_publish = channel.basic_publish, publish
    wrapt.wrap_function_wrapper(channel, "basic_consume", consume)
    return channel


async def aio_pika_consume(consume, _queue, args, kwargs):
    async def handle(message):
        with receiving(message, propagate.extract(message.headers or {})):
            return await args[0](message)

    return await consume(handle, *args[1:], **kwargs)


async def aio_pika_publish(publish, exchange, args, kwargs):
    with sending(exchange.name, args[1]):
        return await publish(*args, **kwargs)


class Instrumentor(BaseInstrumentor):
    def instrumentation_dependencies(self):
        return []

    def _instrument(self, **_options):
        atexit.register(write_spans)  # before the package's last flush is registered, and so runs after it
        wrapt.wrap_function_wrapper("pika", "BlockingConnection.channel", pika_channel)
        wrapt.wrap_function_wrapper("pika.connection", "Connection.channel", pika_channel)
        wrapt.wrap_function_wrapper("aio_pika", "Queue.consume", aio_pika_consume)
        wrapt.wrap_function_wrapper("aio_pika", "Exchange.publish", aio_pika_publish)

    def _uninstrument(self, **_options):
        raise NotImplementedError
