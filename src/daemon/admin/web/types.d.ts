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

/** It names the object's numbers that are only bounds, or are null for a reason. */
interface Inexact { inexact: Record<string, Doubt> }
interface Doubt { is: "at_least" | "at_most" | "unknown"; why: string }

/** A title, a value, and why the value is not exact. */
type Tile = [string, Node | string, Doubt?];

interface Queue extends QueueName, Inexact {
  backend: string;
  mode: string;
  passed_through: boolean;
  /** "" with the sidecar. */
  hold_state: string;
  summary: Summary;
  received: number;
  ended: number | null;
  oldest_ms: number | null;
  backlog: number | null;
  workers: number | null;
  failures: number;
  /** The age of the latest one. */
  last_failure_ms: number | null;
  parked: number;
  warnings: number;
}

/** See core/inventory/summary.h. */
interface Summary { state: string; tone: "good" | "neutral" | "warning" | "bad"; text: string; obstacle: string; why: string; fix: string }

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
interface Jobs extends QueueName, Inexact {
  wanted_slots: number | null;
  slots: number;
  busy_slots: number | null;
  running_jobs: number | null;
  waiting_jobs: number | null;
  scheduled_jobs: number;
  waiting_work_ms: number | null;
  done_in_ms: number | null;
  kinds: WaitingKind[];
  omitted_kinds: number;
  elsewhere: (Waiting & { place: string })[];
  running: RunningJob[] | null;
  /** The sidecar's. Null with the proxy, and whenever `running` is. */
  workers: RegisteredWorker[] | null;
  unlisted_consumers: number;
  /** Null with the proxy. */
  work: object | null;
}

interface RegisteredWorker {
  name: string;
  slots: number | null;
  running: number | null;
  prefetch: number | null;
  only: "short" | null;
  /** It takes only short jobs now. */
  is_short: boolean;
}

interface Waiting extends Inexact { waiting: number; oldest_ms: number | null; work_ms: number | null }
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
  /** A newer comparison is under way. */
  pending: boolean;
  jobs: number;
  workers: number;
  measured: "fifo" | "harbinger";
  /** The real gain may be smaller. */
  upper_bound: boolean;
  kinds: (Comparison & { key: string; queue: string })[];
  workflows: Comparison | null;
  verdict: string;
  notes: string;
}

/** The range of a change that chance decides. */
interface Luck { least: number; most: number }
interface Comparison { fifo: Figures | null; harbinger: Figures | null; luck?: Luck | null }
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
interface WaitPoint { at: number; backlog: number | null; short: WaitFigures; long: WaitFigures }
interface WaitFigures { jobs: number; median_ms: number | null; p99_ms: number | null }
