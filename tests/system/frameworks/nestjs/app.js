// app.js work|produce: a NestJS microservice with manual acks (noAck: false) and the default prefetch, which is unlimited.
// NestJS puts the kind of job into the JSON body's `pattern`.
//
// The handlers block the event loop, as CPU-bound work does. Handlers that only await would all run at once, and no job
// would wait for another.
'use strict';
require('reflect-metadata');
const fs = require('node:fs');
const readline = require('node:readline');
const { Controller, Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { ClientProxyFactory, Ctx, EventPattern, Payload, Transport } = require('@nestjs/microservices');

const options = { urls: [process.env.JOBS_BROKER], queue: 'jobs' };
const note = (event, number) => fs.writeSync(1, `${event} ${number}\n`);

function run({ number, milliseconds }, context) {
  note('begun', number);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);
  note('done', number);
  context.getChannelRef().ack(context.getMessage());
}

class Jobs {
  short(job, context) { run(job, context); }
  long(job, context) { run(job, context); }
}

class App {}

// These calls are what TypeScript makes of the decorators.
for (const kind of ['short', 'long']) {
  Payload()(Jobs.prototype, kind, 0);
  Ctx()(Jobs.prototype, kind, 1);
  EventPattern(`jobs.${kind}`)(Jobs.prototype, kind, Object.getOwnPropertyDescriptor(Jobs.prototype, kind));
}
Controller()(Jobs);
Module({ controllers: [Jobs] })(App);

async function work() {
  const app = await NestFactory.createMicroservice(App, { transport: Transport.RMQ, options: { ...options, noAck: false } });
  await app.listen();
}

async function produce() {
  const client = ClientProxyFactory.create({ transport: Transport.RMQ, options });
  await client.connect();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [kind, number, milliseconds] = line.split(' ');
    note('sent', number);
    client.emit(`jobs.${kind}`, { number: Number(number), milliseconds: Number(milliseconds) });
  }
  await client.close();
}

({ work, produce })[process.argv[2]]();
