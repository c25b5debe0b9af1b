import { DONE, type Ending, failed, givenBack, released } from "./ending.js";
import { positive, validate } from "./errors.js";
import { type HeldLease, type Leases, releaseOf } from "./leases.js";
import type { Log } from "./log.js";
import { checked } from "./options.js";
import { allowShadowing } from "./record.js";
import type { Wait } from "./time.js";
import type {
  AppendResult, Condition, FailOptions, Header, ReadRecord, RecordExtras, ReleaseOptions, Write,
} from "./types.js";
import type { JobLease, Replies } from "./wire.js";

/** Options for finishing a job. */
export interface DoneOptions {
  /** The client or one of its named logs. Default: the log of the consumer. */
  log?: Log;
  /** Finishes the job only if all of these hold in that log, at most 64. */
  conditions?: readonly Condition[];
  /** Limits the wait. Default: no limit until the worker stops, and then that of the client. */
  timeoutMs?: number;
}

/**
 * The job that an append finishes.
 * @internal
 */
export type Finish = JobLease & Pick<Wait, "persists">;

/**
 * Appends the results of a job.
 * @internal
 */
export type AppendResults =
  (writes: readonly Write[], options: DoneOptions, job: Finish) => Promise<AppendResult>;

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
  /** 1 for the first lease of the job. It rises with each failure. */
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

  /** @internal */
  static leaseOf(job: Job): HeldLease {
    return job.#lease;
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

  /**
   * True once the client knows that the lease is lost. Another worker may have the job. After that
   * answer, or any use of `signal`, only its own `done` finishes a lost job.
   */
  get lost(): boolean {
    if (this.#lease.loss) this.#lease.isWatched = true;
    return !!this.#lease.loss;
  }

  /** Is aborted when `lost` becomes true, with a LeaseLost, and when `run` gives the job back. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /**
   * Finishes the job, and appends the writes in the same atomic step. Returns their place, or
   * undefined if there are none. After any failure but LeaseLost, the lease is still renewed.
   * It waits through an outage, and also finishes a `lost` job that was not leased again.
   * @throws LeaseLost, ConditionFailed, or another ReplogError: see its `outcome`.
   */
  async done(
    writes: readonly Write[] = [], options: DoneOptions = {},
  ): Promise<AppendResult | undefined> {
    validate(Array.isArray(writes), "writes must be an array: call done([put(key, value)])");
    const { conditions = [] } = checked("done", options);
    // A log looks like empty options, so the results would become jobs of the consumer's log.
    validate(!("append" in options), "options of done are a log: call done(writes, { log })");
    const leases = this.#leases, { queue: { consumer, log }, persists } = leases.taker;
    const wait: Wait = options.timeoutMs === undefined ? { persists }
      : { timeoutMs: positive("timeoutMs", options.timeoutMs) };
    if (writes.length) {
      const { seq, token } = this.#lease;
      return leases.endByAppend(this.#lease,
        () => this.#append(writes, options, { seq, token, consumer, log, ...wait }));
    }
    validate(conditions?.length === 0, "conditions need a batch: pass a put or a del to done()");
    return leases.endOne(this.#lease, DONE, wait);
  }

  /**
   * Reports that this attempt has failed. The job returns after a delay, or is parked.
   * @param reason A string or an Error. A named log keeps its first 256 bytes.
   * @throws LeaseLost, or another ReplogError.
   */
  async fail(reason: unknown, options?: FailOptions): Promise<void> {
    await this.#release((log) => failed(reason, options, log));
  }

  /** Works like `fail`, without a reason. */
  async release(delayMs?: number | ReleaseOptions): Promise<void> {
    await this.#release((log) => released(delayMs, log));
  }

  /**
   * Returns a job that has not failed, at once or after a delay. This costs no attempt, unless the
   * consumer has only one.
   * @throws LeaseLost, or another ReplogError.
   */
  async giveBack(delayMs?: number | ReleaseOptions): Promise<void> {
    await this.#release((log) => givenBack(delayMs, log));
  }

  #release(make: (log?: string) => Ending): Promise<void> {
    const lease = this.#lease, leases = this.#leases;
    return leases.endOne(lease, releaseOf([lease], () => make(leases.taker.queue.log)));
  }
}
allowShadowing(Job);
