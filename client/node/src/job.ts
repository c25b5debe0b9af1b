import { invalid, LeaseLost, validate } from "./errors.js";
import type { HeldLease, Leases } from "./leases.js";
import type { Log } from "./log.js";
import { checked } from "./options.js";
import type { Use } from "./queue.js";
import type { AppendResult, Condition, LogRecord, Write } from "./types.js";
import type { JobLease, Replies } from "./wire.js";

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

/** A record that is leased to one worker. The client renews the lease until the job ends. */
export class Job implements Omit<LogRecord, "endsBatch"> {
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
    this.#lease = lease;
    this.#leases = leases;
    this.#append = append;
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
  async release(): Promise<void> {
    await this.#end("release");
  }

  #end(use: Use): Promise<undefined> {
    return this.#leases.endOne(this.#lease, () => this.#leases.send(use, [this.#lease]));
  }
}

/**
 * Jobs that were leased together. Its methods end all that have not ended singly, in one call. If
 * any job is `lost`, they still end the others, and then throw {@link LeaseLost}.
 */
export interface JobBatch extends ReadonlyArray<Job> {
  /** Finishes the jobs. The same call leases the next batch. */
  done(): Promise<void>;
  /** Reports that this attempt of each job has failed. */
  release(): Promise<void>;
}

/**
 * Returns a batch of the jobs, which have all the open ones of these leases.
 * @internal
 */
export function batchOf(jobs: Job[], leases: Leases): JobBatch {
  const end = async (use: Use) => {
    await leases.endRest(use);
    const lost = jobs.filter((job) => job.lost);
    if (!lost.length) return;
    throw new LeaseLost(lost[0].seq, `the batch has lost ${lost.length} of ${jobs.length} jobs, `
      + "and has ended the others; if the program was paused or blocked, raise leaseMs");
  };
  const done = async (...results: unknown[]) => {
    if (results[0] !== undefined) throw invalid("a batch takes no results: pass them to job.done");
    await end("done");
  };
  const methods = { done: { value: done }, release: { value: () => end("release") } };
  return Object.defineProperties([...jobs], methods) as Job[] & JobBatch;
}
