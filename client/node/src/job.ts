import { expected, LeaseLost, MemberError, ReplogError, validate } from "./errors.js";
import type { Log } from "./log.js";
import { checked } from "./options.js";
import type { Queue, Use } from "./queue.js";
import { Backoff, Waiters } from "./time.js";
import type { AppendResult, Condition, LogRecord, Write } from "./types.js";
import type { JobLease, Lease, Replies } from "./wire.js";

const RENEWALS_PER_LEASE = 3;
const MIN_ATTEMPT_MS = 250; // a shorter deadline would make a busy leader look absent

/** Options for the results of a job. */
export interface DoneOptions {
  /** The client or one of its named logs. Default: the log of the consumer. */
  log?: Log;
  /** Finishes the job only if all of these hold in that log, at most 64. */
  conditions?: readonly Condition[];
}

/**
 * What a job needs from its worker.
 * @internal
 */
export interface Owner {
  queue: Queue;
  append(writes: readonly Write[], options: DoneOptions, job: JobLease): Promise<AppendResult>;
  wantsNext(): boolean;
  /** Receives the reply that may have the next job. */
  keep(reply: Replies["Work"]): void;
}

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
  readonly #owner: Owner;
  readonly #lease: Lease;
  readonly #periodMs: number;
  readonly #loss = new AbortController();
  readonly #waiters = new Waiters();
  #timer?: NodeJS.Timeout;
  #isRenewed = true; // until the job ends, or its lease is lost
  #isInDoubt = false; // a failed call may have ended the lease
  #isEnding = false;

  /** @internal */
  constructor(owner: Owner, { jobs: [{ record, attempt, token }], leaseMs }: Replies["Work"]) {
    this.id = `${record.seq}-${record.timeUs}`;
    this.seq = record.seq;
    this.op = record.op;
    this.key = record.key;
    this.value = record.value;
    this.timeUs = record.timeUs;
    this.attempt = attempt;
    this.token = token;
    this.#owner = owner;
    this.#lease = { seq: record.seq, token };
    this.#periodMs = leaseMs / RENEWALS_PER_LEASE;
    this.#renewAfter(performance.now());
  }

  /** True once the client knows that the lease is lost. Another worker may have the job. */
  get lost(): boolean {
    return this.signal.aborted;
  }

  /** Is aborted when `lost` becomes true. Its reason is a {@link LeaseLost}. */
  get signal(): AbortSignal {
    return this.#loss.signal;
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
    const owner = this.#owner, { consumer, log } = owner.queue;
    if (writes.length)
      return this.#end(() => owner.append(writes, options, { ...this.#lease, consumer, log }));
    validate(conditions?.length === 0, "conditions need a batch: pass a put or a del to done()");
    return this.#end(() => this.#send("done"));
  }

  /**
   * Reports that this attempt has failed. The job returns after a delay, or is parked.
   * @throws LeaseLost, or another ReplogError.
   */
  async release(): Promise<void> {
    await this.#end(() => this.#send("release"));
  }

  /**
   * Ends the lease unless the program has done that. If this fails, the lease passes by itself.
   * @internal
   */
  async close(use: Use): Promise<void> {
    while (this.#isEnding) await this.#waiters.until(() => !this.#isEnding);
    if (this.#isRenewed) await this.#end(() => this.#send(use)).catch(expected);
    this.#stopRenewing();
  }

  async #send(use: Use): Promise<undefined> {
    const take = Number(use === "done" && this.#owner.wantsNext() && !this.#isInDoubt);
    const { reply, failure } = await this.#owner.queue.end(use, this.#lease, take);
    if (take) this.#owner.keep(reply);
    if (failure) throw failure;
  }

  async #end<T>(request: () => Promise<T>): Promise<T> {
    this.#owner.queue.cluster.checkOpen();
    if (this.lost) throw this.signal.reason;
    if (this.#isEnding || !this.#isRenewed) {
      throw new ReplogError("FAILED_PRECONDITION", `job ${this.seq} is already done or released: `
        + "call one of these once, before the next turn of the loop");
    }
    this.#isEnding = true;
    try {
      const result = await request();
      this.#stopRenewing();
      return result;
    } catch (error) {
      if (error instanceof LeaseLost) this.#lose(error);
      this.#isInDoubt ||= error instanceof ReplogError && error.outcome === "unknown";
      throw error;
    } finally {
      this.#isEnding = false;
      this.#waiters.notify();
    }
  }

  #renewAfter(startMs: number): void {
    const leftMs = Math.max(0, startMs + this.#periodMs - performance.now());
    this.#timer = setTimeout(Job.#renewIfHeld, leftMs, new WeakRef(this)).unref();
  }

  /** Lets the lease pass if the program has dropped both the job and its loop. */
  static #renewIfHeld(reference: WeakRef<Job>): void {
    const job = reference.deref();
    if (job) void job.#renew();
  }

  /** Retries beyond the end of the lease, because a new leader starts all leases again. */
  async #renew(): Promise<void> {
    const { queue } = this.#owner, backoff = new Backoff(false);
    const timeoutMs = Math.max(Math.min(this.#periodMs, queue.cluster.timeoutMs), MIN_ATTEMPT_MS);
    let cause: string | undefined;
    while (this.#isRenewed) {
      const startMs = performance.now();
      try {
        if ((await queue.attempt({ renew: [this.#lease] }, timeoutMs)).lost.length) break;
        if (this.#isRenewed) this.#renewAfter(startMs);
        return;
      } catch (caught) {
        const error = expected(caught);
        const isGone = error instanceof MemberError
          && ["NOT_FOUND", "FAILED_PRECONDITION", "PERMISSION_DENIED"].includes(error.status);
        if (isGone || queue.cluster.isClosed) cause = error.message;
        if (cause) break;
      }
      await backoff.pause(performance.now() + this.#periodMs);
    }
    // A concurrent `done` or `release` may be what has ended the lease.
    await this.#waiters.until(() => !this.#isEnding);
    if (this.#isRenewed) this.#lose(new LeaseLost(this.seq, cause));
  }

  #stopRenewing(): void {
    this.#isRenewed = false;
    clearTimeout(this.#timer);
  }

  #lose(reason: LeaseLost): void {
    this.#stopRenewing();
    this.#loss.abort(reason);
  }
}
