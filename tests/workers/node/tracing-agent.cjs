// OpenTelemetry with its instrumentation of amqplib. It prints the spans when the process ends.
'use strict';
const { SpanKind, context, trace } = require('@opentelemetry/api');
const { AsyncLocalStorageContextManager } = require('@opentelemetry/context-async-hooks');
const { AmqplibInstrumentation } = require('@opentelemetry/instrumentation-amqplib');
const { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } = require('@opentelemetry/sdk-trace');

const exporter = new InMemorySpanExporter();
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
new AmqplibInstrumentation().enable();

process.once('beforeExit', () => console.log(JSON.stringify(exporter.getFinishedSpans().map((span) => ({
  name: span.name,
  kind: SpanKind[span.kind],
  routingKey: span.attributes['messaging.rabbitmq.routing_key'],
  id: span.spanContext().spanId,
  parent: span.parentSpanContext?.spanId,
})))));
