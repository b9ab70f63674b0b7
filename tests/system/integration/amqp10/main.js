// main.js PORT VHOST TO FROM: sends one message with every field of AMQP 1.0 to the queue TO, and prints as JSON what the
// queue FROM delivers.
"use strict";
const rhea = require("rhea");

const [port, vhost, to, from] = process.argv.slice(2);
const message = {
  durable: true,
  ttl: 600000,
  message_id: "job-1",
  to: "/queues/elsewhere",
  subject: "invoice",
  reply_to: "/queues/answers",
  correlation_id: 42,
  content_type: "application/json",
  content_encoding: "identity",
  absolute_expiry_time: new Date(4102444800000),
  creation_time: new Date(1700000000123),
  group_id: "tenant",
  group_sequence: 7,
  reply_to_group_id: "answering",
  message_annotations: { "x-trace": "abc" },
  application_properties: { text: "a", count: 3 },
  body: { pages: [1, 2] },
};

const connection = rhea.connect({
  host: "127.0.0.1", port: Number(port), hostname: `vhost:${vhost}`, username: "guest", password: "guest", reconnect: false,
});
connection.open_receiver(`/queues/${from}`).once("message", (context) => {
  process.stdout.write(JSON.stringify({ ...context.message }));
  connection.close();
});
connection.open_sender(`/queues/${to}`).once("sendable", (context) => context.sender.send(message));
