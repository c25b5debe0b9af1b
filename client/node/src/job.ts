import { invalid, LeaseLost, validate } from "./errors.js";
import type { HeldLease, Leases } from "./leases.js";
import type { Log } from "./log.js";
import { checked, checkedPlain, durationMs } from "./options.js";
import type { Use } from "./queue.js";
import { allowShadowing } from "./record.js";
import type {
  AppendResult, Condition, Header, ReadRecord, RecordExtras, ReleaseOptions, Write,
} from "./types.js";
import type { JobLease, Replies } from "./wire.js";

const MAX_DELAY_MS = 12 * 3600 * 1000;

/** Options for the results of a job. */
export interface DoneOptions {
  /** The client or one of its named logs. Default: the log of the consumer. */
  log?: Log;
  /** Finishes the job only if all of these hold in that log, at most 64. */
  conditions?: readonly Condition[];
}

/**
 * Appends the results of a job.
 * @internal
 */
export type AppendResults =
  (writes: readonly Write[], options: DoneOptions, job: JobLease) => Promise<AppendResult>;

/** Returns the delay for a request, in which 0 would mean the usual one. */
function delayOf(options: ReleaseOptions, leases: Leases): number | undefined {
  const { delayMs } = checkedPlain("release", options);
  if (delayMs === undefined) return undefined;
  validate(leases.taker.queue.log, "delayMs needs a consumer of a named log: omit it");
  return durationMs("delayMs", delayMs, 0, MAX_DELAY_MS) || 1;
}

/** A record that is leased to one worker. The client renews the lease until the job ends. */
export class Job implements Omit<ReadRecord, "endsBatch"> {
  /** An idempotency key for other systems. Unlike `seq`, it is not reused after a restore. */
  readonly id: string;
  readonly seq: bigint;
  readonly op: "PUT" | "DELETE";
  readonly key: Buffer;
  readonly value: Buffer;
  /** The time of the append, in microseconds since 1970. */
  readonly timeUs: bigint;
  /** 1 for the first lease of the job. */
  readonly attempt: number;
  /** Identifies the lease, and rises with each one of this job. */
  readonly token: bigint;
  readonly #extras: RecordExtras;
  readonly #lease: HeldLease;
  readonly #leases: Leases;
  readonly #append: AppendResults;

  /** @internal */
  constructor({ record, attempt, token }: Replies["Work"]["jobs"][number], lease: HeldLease,
    leases: Leases, append: AppendResults) {
    this.id = `${record.seq}-${record.timeUs}`;
    this.seq = record.seq;
    this.op = record.op;
    this.key = record.key;
    this.value = record.value;
    this.timeUs = record.timeUs;
    this.attempt = attempt;
    this.token = token;
    this.#extras = record;
    this.#lease = lease;
    this.#leases = leases;
    this.#append = append;
  }

  get offset(): bigint | undefined {
    return this.#extras.offset;
  }

  get eventTimeMs(): bigint | undefined {
    return this.#extras.eventTimeMs;
  }

  get ttlMs(): number | undefined {
    return this.#extras.ttlMs;
  }

  get headers(): readonly Header[] {
    return this.#extras.headers;
  }

  header(name: string): Buffer | null | undefined {
    return this.#extras.header(name);
  }

  /** True once the client knows that the lease is lost. Another worker may have the job. */
  get lost(): boolean {
    return !!this.#lease.loss;
  }

  /** Is aborted when `lost` becomes true. Its reason is a {@link LeaseLost}. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /**
   * Finishes the job, and appends the writes in the same atomic step. Returns their place, or
   * undefined if there are none. After any failure but LeaseLost, the lease is still renewed.
   * @throws LeaseLost, ConditionFailed, or another ReplogError: see its `outcome`.
   */
  async done(
    writes: readonly Write[] = [], options: DoneOptions = {},
  ): Promise<AppendResult | undefined> {
    validate(Array.isArray(writes), "writes must be an array: call done([put(key, value)])");
    const { conditions = [] } = checked("done", options);
    // A log looks like empty options, so the results would become jobs of the consumer's log.
    validate(!("append" in options), "options of done are a log: call done(writes, { log })");
    if (writes.length) {
      const { consumer, log } = this.#leases.taker.queue, { seq, token } = this.#lease;
      return this.#leases.endOne(this.#lease,
        () => this.#append(writes, options, { seq, token, consumer, log }));
    }
    validate(conditions?.length === 0, "conditions need a batch: pass a put or a del to done()");
    return this.#end("done");
  }

  /**
   * Reports that this attempt has failed. The job returns after a delay, or is parked.
   * @throws LeaseLost, or another ReplogError.
   */
  async release(options: ReleaseOptions = {}): Promise<void> {
    await this.#end("release", delayOf(options, this.#leases));
  }

  #end(use: Use, delayMs?: number): Promise<undefined> {
    return this.#leases.endOne(this.#lease, () => this.#leases.send(use, [this.#lease], delayMs));
  }
}
allowShadowing(Job);

/**
 * Jobs that were leased together. Its methods end all that have not ended yet, in one call. If
 * any job is `lost`, they still end the others, and then throw {@link LeaseLost}.
 */
export interface JobBatch extends ReadonlyArray<Job> {
  /** Finishes the jobs. The same call leases the next batch. */
  done(): Promise<void>;
  /** Reports that this attempt of each job has failed. */
  release(options?: ReleaseOptions): Promise<void>;
}

/**
 * Returns a batch of the jobs, which have all the open ones of these leases.
 * @internal
 */
export function batchOf(jobs: Job[], leases: Leases): JobBatch {
  const end = async (use: Use, delayMs?: number) => {
    await leases.endRest(use, delayMs);
    const lost = jobs.filter((job) => job.lost);
    if (!lost.length) return;
    throw new LeaseLost(lost[0].seq, `the batch has lost ${lost.length} of ${jobs.length} jobs, `
      + "and has ended the others; if the program was paused or blocked, raise leaseMs");
  };
  const done = async (...results: unknown[]) => {
    if (results[0] !== undefined) throw invalid("a batch takes no results: pass them to job.done");
    await end("done");
  };
  const release = async (options: ReleaseOptions = {}) => end("release", delayOf(options, leases));
  const methods = { done: { value: done }, release: { value: release } };
  return Object.defineProperties([...jobs], methods) as Job[] & JobBatch;
}
