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
  /** Null with the proxy. */
  work: Work | null;
  /** The most urgent problem in the verdict on its health. */
  problem: string | null;
  /** Its state in a word or two, unless its mode is all there is to say. `outage` means that jobs do not get done. */
  condition: string | null;
  outage: boolean;
  received: number;
  ended: number | null;
  oldest_ms: number | null;
  backlog: number;
  workers: number;
  failures: number;
  /** The age of the latest one. */
  last_failure_ms: number | null;
  parked: number;
  warnings: number;
}

/** `state` is "" with `backend: sidecar`. `unordered` means that the operator should hear of the obstacle. */
interface Hold { state: string; obstacle: string; reason: string; unordered: boolean }

/** The sidecar's decision. The texts are "" while it forwards. */
interface Work { obstacle: string; why: string; fix: string; unordered: boolean; restoring: boolean; learning: boolean; sorting: boolean }

/** `vhost` and `queue` name the first of the `queues` that have the warning. They are null for the daemon's own. */
interface Warning { what: string; fix: string; command: string; vhost: string | null; queue: string | null; queues: number }

interface Detail {
  policy: string;
  jobs: Jobs;
  grpc_connections: number;
  workers: Consumer[];
  tenants: Tenant[];
  limits: KindLimit[];
  parked: { queue: string; depth: number | null; jobs: number; reasons: ParkedReason[] };
}

/** An element of `queues` in GET /jobs. `running` is null if the sidecar hears from no worker. */
interface Jobs {
  wanted_slots: number | null;
  slots: number;
  running_jobs: number;
  waiting_jobs: number;
  scheduled_jobs: number;
  waiting_work_ms: number | null;
  done_in_ms: number | null;
  kinds: WaitingKind[];
  omitted_kinds: number;
  elsewhere: (Waiting & { place: string })[];
  running: RunningJob[] | null;
  /** The sidecar's. Null with the proxy, and whenever `running` is. */
  workers: CrewWorker[] | null;
  unlisted_consumers: number;
  work: Work | null;
}

interface CrewWorker { name: string; slots: number | null; running: number | null; prefetch: number | null }

interface Waiting { waiting: number; oldest_ms: number | null; work_ms: number | null }
interface WaitingKind extends Waiting { key: string; name: string; running: number | null; done_in_ms: number | null; limit: number | null }
interface RunningJob {
  key: string;
  name: string;
  id: string | null;
  worker: string;
  elapsed_ms: number;
  estimate_ms: number | null;
  overdue: boolean;
}

interface Tenant { name: string; waiting: number; running: number; waiting_work_ms: number }
interface KindLimit { kind: string; limit: number; running: number; waiting: number }

interface ParkedReason { reason: string; jobs: number }

/** `prefetch` is 0 if it is unlimited, and `concurrency` is 0 if it is unknown. */
interface Consumer {
  name: string;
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
  workflows: Comparison | null;
  verdict: string;
  notes: string;
}

interface Comparison { fifo: Figures | null; harbinger: Figures | null }
interface Figures { mean_ms: number; median_ms: number; p99_ms: number; longest_wait_ms: number }

/** GET /keys */
interface Keys { total: number; keys: Kind[] }

interface Kind {
  key: string;
  name: string;
  jobs: number;
  failures: number | null;
  retries: number | null;
  ended_jobs: number;
  failed_jobs: number;
  last_failure_ms: number | null;
  samples: number;
  mean_ms: number | null;
  tail_ms: number | null;
  /** The end of the p99's bin, or null if that has none. */
  tail_below_ms: number | null;
  wait_median_ms: number | null;
  wait_p99_ms: number | null;
  field: Field | null;
}

interface Field { name: string; explains: number; shortest_ms: number; longest_ms: number }

/** GET /waits */
interface Waits { short_up_to_ms: number | null; points: WaitPoint[] }
interface WaitPoint { at: number; backlog: number; short: WaitFigures; long: WaitFigures }
interface WaitFigures { jobs: number; median_ms: number | null; p99_ms: number | null }
