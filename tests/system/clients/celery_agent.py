"""A tracing agent for Celery on OpenTelemetry's own API, SDK and base class. It appends each span to the file `spans`.

conda-forge has no instrumentation for Celery. Like opentelemetry-instrumentation-celery, this one uses Celery's signals, and
passes the context in the task's headers.
"""
import json

from celery import signals
from opentelemetry import context, propagate, trace
from opentelemetry.instrumentation.instrumentor import BaseInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor, SpanExporter


class FileExporter(SpanExporter):
    def export(self, spans):
        with open("spans", "a", encoding="ascii") as file:
            for span in spans:
                print(json.dumps([span.name, span.context.span_id, span.parent and span.parent.span_id]), file=file)


provider, running = TracerProvider(), {}
provider.add_span_processor(SimpleSpanProcessor(FileExporter()))
tracer = provider.get_tracer(__name__)


def publish(sender, headers, **_):
    with tracer.start_as_current_span(f"apply_async/{sender}", kind=trace.SpanKind.PRODUCER):
        propagate.inject(headers)


def begin(task_id, task, **_):
    parent = propagate.extract({**vars(task.request), **(task.request.headers or {})})
    span = tracer.start_span(f"run/{task.name}", parent, trace.SpanKind.CONSUMER)
    running[task_id] = span, context.attach(trace.set_span_in_context(span))


def end(task_id, **_):
    span, token = running.pop(task_id)
    context.detach(token)
    span.end()


class Instrumentor(BaseInstrumentor):
    def instrumentation_dependencies(self):
        return []

    def _instrument(self, **_options):
        signals.before_task_publish.connect(publish)
        signals.task_prerun.connect(begin)
        signals.task_postrun.connect(end)

    def _uninstrument(self, **_options):
        raise NotImplementedError
