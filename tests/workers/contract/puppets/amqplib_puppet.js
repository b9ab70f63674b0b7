// The puppet for amqplib's promise API. ../puppet.py describes the commands and events.
/* global Atomics, SharedArrayBuffer */
'use strict';
const { readFileSync, readSync } = require('node:fs');
const { createInterface } = require('node:readline');
const amqp = require('amqplib');

const tell = (event, fields) => console.log(JSON.stringify({ event, ...fields }));
const messages = new Map();
let connection, channel;

function tlsOptions(identity) {
  const cert = readFileSync(`${identity}.pem`);
  return { ca: [cert], cert, key: readFileSync(`${identity}.key`) };
}

function onJob(message) {
  const { content, fields, properties } = message;
  const { priority = null, userId = null, expiration = null, headers = {} } = properties;
  messages.set(String(content), message);
  tell('job', {
    body: String(content), consumer: fields.consumerTag, exchange: fields.exchange, routing_key: fields.routingKey,
    redelivered: fields.redelivered, priority, user_id: userId, expiration, headers, tag: fields.deliveryTag,
    content_type: properties.contentType, delivery_mode: properties.deliveryMode, correlation_id: properties.correlationId,
    reply_to: properties.replyTo, message_id: properties.messageId, type: properties.type, app_id: properties.appId,
  });
}

// Blocks the event loop. Node has made stdin non-blocking, so this polls it.
function readCommand() {
  const line = Buffer.alloc(4096);
  for (;;) {
    try {
      return line.toString('utf8', 0, readSync(0, line)).trim().split(' ');
    } catch (error) {
      if (error.code !== 'EAGAIN') throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    }
  }
}

const commands = {
  async connect(url, identity) {
    connection = await amqp.connect(url, { noDelay: true, ...(identity && tlsOptions(identity)) });
    connection.on('error', (error) => console.error(error.message)).on('close', () => {
      connection = null;
      tell('disconnected');
    });
  },
  async open_channel() {
    channel = await connection.createChannel();
    channel.on('error', (error) => console.error(error.message));
  },
  async consume(queue, ...flags) {
    const { consumerTag } = await channel.consume(queue, (message) => {
      if (message === null) return tell('cancelled', { consumer: consumerTag });
      onJob(message);
      if (flags.includes('serve')) channel[String(message.content).startsWith('bad') ? 'nack' : 'ack'](message);
      if (flags.includes('block')) {
        const [command, ...words] = readCommand();
        tell('answer', { result: commands[command](...words) });
      }
    }, {
      noAck: flags.includes('auto_ack'),
      exclusive: flags.includes('exclusive'),
      consumerTag: flags.includes('named') ? 'mine' : undefined,
      priority: flags.includes('preferred') ? 5 : undefined,
    });
    return consumerTag;
  },
  close_channel: () => channel.close(),
  qos: (count, ...flags) => channel.prefetch(Number(count), flags.includes('global')),
  cancel: (consumer) => channel.cancel(consumer),
  ack: (body, ...flags) => channel.ack(messages.get(body), flags.includes('multiple')),
  nack: (body, ...flags) => channel.nack(messages.get(body), flags.includes('multiple'), flags.includes('requeue')),
  reject: (body, ...flags) => channel.reject(messages.get(body), flags.includes('requeue')),
  publish: (queue, body) => channel.sendToQueue(queue, Buffer.from(body)),
  move(body, queue) {
    const message = messages.get(body);
    channel.sendToQueue(queue, message.content, message.properties);
    channel.ack(message);
  },
  sync: () => channel.checkExchange('amq.direct'),
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(' ');
    try {
      tell('answer', { result: await commands[command](...words) });
    } catch (error) {
      tell('answer', { error: error.stack });
    }
  }
  if (connection) await connection.close();
}

main();
