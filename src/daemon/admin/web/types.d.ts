// The JSON that the page reads.

interface QueueName { vhost: string; queue: string }

/** GET /overview */
interface Overview {
  version: string;
  instance: string;
  uptime_s: number;
  ready: boolean;
  queues: Queue[];
  warnings: Warning[];
  omitted_warnings: number;
  /** Null unless the query names a queue. */
  detail: Detail | null;
}

interface Queue extends QueueName {
  backend: string;
  mode: string;
  ready: boolean;
  passed_through: boolean;
  hold: Hold;
  received: number;
  backlog: number;
  workers: number;
  parked: number;
  warnings: number;
}

/** `state` is "" with `backend: rabbitmq`. `unordered` means that the operator should hear of the obstacle. */
interface Hold { state: string; obstacle: string; reason: string; unordered: boolean }

/** `vhost` and `queue` name the first of the `queues` that have the warning. They are null for the daemon's own. */
interface Warning { what: string; fix: string; vhost: string | null; queue: string | null; queues: number }

interface Detail {
  policy: string;
  in_flight: number | null;
  grpc_connections: number;
  workers: Consumer[];
  tenants: Tenant[];
  limits: KindLimit[];
  parked: { queue: string; depth: number | null; jobs: number; reasons: ParkedReason[] };
}

interface Tenant { name: string; waiting: number; running: number; waiting_work_ms: number }
interface KindLimit { kind: string; limit: number; running: number; waiting: number }

interface ParkedReason { reason: string; jobs: number }

/** `prefetch` is 0 if it is unlimited, and `concurrency` is 0 if it is unknown. */
interface Consumer {
  peer: string;
  user: string;
  product: string;
  prefetch: number;
  concurrency: number;
  in_flight: number;
  delivered: number;
  acks: string;
}

/** An element of `queues` in GET /gain */
interface Gain extends QueueName, Comparison {
  /** Null until the first replay has ended. */
  age_ms: number | null;
  jobs: number;
  workers: number;
  measured: "fifo" | "harbinger";
  kinds: (Comparison & { key: string })[];
  verdict: string;
}

interface Comparison { fifo: Figures | null; harbinger: Figures | null }
interface Figures { mean_ms: number; median_ms: number; p99_ms: number; longest_wait_ms: number }

/** GET /keys */
interface Keys { total: number; keys: Kind[] }

interface Kind {
  key: string;
  name: string;
  jobs: number;
  samples: number;
  mean_ms: number | null;
  median_ms: number | null;
  tail_ms: number | null;
  wait_median_ms: number | null;
  wait_p99_ms: number | null;
}

/** GET /waits */
interface Waits { short_up_to_ms: number | null; points: WaitPoint[] }
interface WaitPoint { at: number; backlog: number; short: WaitFigures; long: WaitFigures }
interface WaitFigures { jobs: number; median_ms: number | null; p99_ms: number | null }
