/** Each option overrides its environment variable. */
export interface Options {
  /** Entries of the form `QUEUE` or `QUEUE=WORK`, in an array or separated by commas (`HARBINGER_WORKER_QUEUES`). */
  queues?: string | readonly string[];
  /** A limit from 1 to 65535 on the prefetch of those queues' consumers, or `auto` to follow the jobs (`HARBINGER_WORKER_PREFETCH`). */
  prefetch?: number | 'auto';
  /** The reports exchange, by default `harbinger.reports` (`HARBINGER_WORKER_REPORTS`). */
  reports?: string;
  /** Keeps this worker for the jobs that are predicted to be short (`HARBINGER_WORKER_ONLY`). */
  only?: 'short';
}

/**
 * Connects amqplib's consumers of the listed queues to Harbinger's sidecar. Without queues, nothing is wrapped.
 *
 * Call it before the application connects; amqplib may already be loaded. Another call replaces the settings for later connections.
 *
 * @param options An array is short for `{ queues }`.
 * @throws {Error} If a setting is invalid.
 */
export function instrument(options?: Options | readonly string[]): void;
