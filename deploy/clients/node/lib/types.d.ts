// The parts of amqplib that the package uses. library.js checks each copy for them.
import type { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';

export type Table = Record<string, unknown>;

/** The arguments of an AMQP method, which depend on the method. */
export type Fields = Record<string, any>;

/** `failure` is null on success. Otherwise it is an Error or a channel.close frame, and there is no `frame`. */
export type Reply = (failure: unknown, frame: { id: number; fields: Fields }) => void;

export interface Message {
  fields: { consumerTag: string; deliveryTag: number; redelivered: boolean; exchange: string; routingKey: string };
  properties: { headers?: Table; priority?: number; expiration?: string; userId?: string; messageId?: string; correlationId?: string };
}

/** The methods that carry all traffic of a channel, under both of amqplib's APIs. */
export interface Wire {
  /** Sends a method that has a reply, once the earlier ones have got theirs. */
  sendOrEnqueue(method: number, fields: Fields, reply: Reply): void;
  sendImmediately(method: number, fields: Fields): void;
  /** Calls a consumer's callback. `message` is null if RabbitMQ has cancelled the consumer. */
  dispatchMessage(fields: Fields, message: Message | null): void;
}

export interface BaseChannel extends Wire, EventEmitter {
  connection: Connection;
  /** The channel's number. */
  ch: number;
  /** Handles a frame from RabbitMQ. */
  accept(frame: { id: number; fields: Fields }): void;
  closeWithError(method: number | undefined, reason: string, code: number, error: Error): void;
}

export interface Channel extends BaseChannel {
  open(): Promise<unknown>;
  close(): Promise<void>;
  checkQueue(queue: string): Promise<{ messageCount: number; consumerCount: number }>;
  consume(queue: string, callback: () => void, options: Table): Promise<unknown>;
  rpc(method: number, fields: Fields, expected: number): Promise<any>;
  sendMessage(fields: Fields, properties: Fields, content: Buffer): boolean;
  prefetch(count: number): Promise<unknown>;
  publish(exchange: string, routingKey: string, content: Buffer, options: Table): boolean;
}

/** The fields of the opening handshake. */
export interface Login {
  mechanism: string;
  response: Buffer;
  clientProperties: Table;
}

export interface Connection extends EventEmitter {
  stream: Socket;
  serverProperties?: Table;
  channels?: ({ channel: BaseChannel; buffer?: Readable } | null)[];
  heartbeater?: { sendTimer?: NodeJS.Timeout; recvTimer?: NodeJS.Timeout } | null;
  open(login: Login, done: (error: Error | null) => void): void;
  close(done?: () => void): void;
  sendMethod(ch: number, method: number, fields: Fields): void;
  sendMessage(ch: number, method: number, fields: Fields, kind: number, properties: Fields, content: Buffer): boolean;
  /** Missing in older versions. */
  _updateSecret?(secret: Buffer, reason: string, done: () => void): void;
}

/** One copy of amqplib. */
export interface Library {
  /** The number of each AMQP method. */
  defs: Record<string, number>;
  BaseChannel: { prototype: BaseChannel };
  /** The class of the package's own channels. */
  Channel: new (connection: Connection) => Channel;
  Connection: { new (socket: Socket): Connection; prototype: Connection };
}

/** How the application opened a socket. amqplib passes all of its socket options on to Node, including `credentials`. */
export interface Origin {
  connect(options: Table, onConnect: () => void): Socket;
  options: Table & { credentials?: { response(): Buffer } };
}
