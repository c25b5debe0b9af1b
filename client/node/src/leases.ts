import { expected, LeaseLost, MemberError, ReplogError } from "./errors.js";
import type { Queue, Use } from "./queue.js";
import { Backoff, Waiters } from "./time.js";
import type { Lease, Replies } from "./wire.js";

const RENEWALS_PER_LEASE = 3;
const MIN_ATTEMPT_MS = 250; // a shorter deadline would make a busy leader look absent

/** What leases need from their worker. */
export interface Taker {
  queue: Queue;
  /** Returns the number of jobs to lease ahead. */
  wanted(): number;
  /** Receives the reply that may have those jobs. */
  keep(reply: Replies["Work"]): void;
}

/** The state of one lease. */
export class HeldLease implements Lease {
  /** True until the job ends, or the lease is lost. */
  isRenewed = true;
  isEnding = false;
  isEndingSingly = false;
  loss?: LeaseLost;
  #controller?: AbortController; // made on demand, because it costs more than the rest of a job

  constructor(readonly seq: bigint, readonly token: bigint) {}

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.loss) this.#controller.abort(this.loss);
    return this.#controller.signal;
  }

  lose(reason: LeaseLost): void {
    this.isRenewed = false;
    this.loss = reason;
    this.#controller?.abort(reason);
  }
}

/** Renews the leases of one reply together, and ends them singly or together. */
export class Leases {
  readonly all: HeldLease[];
  readonly #periodMs: number;
  readonly #waiters = new Waiters();
  #timer?: NodeJS.Timeout;
  #isInDoubt = false; // a failed call may have ended leases, and leased further jobs
  #isGivenBack = false; // `close` has ended leases that the program had not ended

  constructor(readonly taker: Taker, { jobs, leaseMs }: Replies["Work"]) {
    this.all = jobs.map(({ record, token }) => new HeldLease(record.seq, token));
    this.#periodMs = leaseMs / RENEWALS_PER_LEASE;
    this.#renewAfter(performance.now());
  }

  /** The leases that have not ended. */
  get open(): HeldLease[] {
    return this.all.filter((lease) => lease.isRenewed);
  }

  /** Ends one lease by a request. */
  async endOne<T>(lease: HeldLease, request: () => Promise<T>): Promise<T> {
    this.taker.queue.cluster.checkOpen();
    if (lease.loss) throw lease.loss;
    if (lease.isEnding || !lease.isRenewed) throw alreadyEnded(`job ${lease.seq}`);
    lease.isEndingSingly = true;
    const result = await this.#end([lease], request);
    if (lease.loss) throw lease.loss;
    return result;
  }

  /**
   * Ends all open leases in one call. "done" leaves out those that are ending singly: if that
   * fails, their jobs must not finish without their results.
   */
  async endRest(use: Use, delayMs?: number): Promise<void> {
    const single = new Set(this.all.filter((lease) => use === "done" && lease.isEndingSingly));
    while (this.#isEnding) await this.#waiters.until(() => !this.#isEnding);
    this.taker.queue.cluster.checkOpen();
    if (this.#isGivenBack) throw alreadyEnded(`the batch of job ${this.all[0].seq}`);
    const rest = this.open.filter((lease) => !single.has(lease));
    if (rest.length) await this.#end(rest, () => this.send(use, rest, delayMs));
  }

  /** Ends the leases that the program has not ended. If this fails, they pass by themselves. */
  async close(use: Use): Promise<void> {
    while (this.#isEnding) await this.#waiters.until(() => !this.#isEnding);
    if (this.open.length) {
      const ending = this.endRest(use);
      this.#isGivenBack = true;
      await ending.catch(expected);
    }
    for (const lease of this.all) lease.isRenewed = false;
    clearTimeout(this.#timer);
  }

  /** Makes the call that ends leases. The one that finishes the last jobs leases the next ones. */
  async send(use: Use, leases: HeldLease[], delayMs?: number): Promise<undefined> {
    const { taker } = this, isLast = leases.length === this.open.length;
    const take = use === "done" && isLast && !this.#isInDoubt ? taker.wanted() : 0;
    const sent = delayMs ? leases.map(({ seq, token }) => ({ seq, token, delayMs })) : leases;
    const { reply, lostSeqs } = await taker.queue.end(use, sent, take);
    if (take) taker.keep(reply);
    for (const lease of leases) if (lostSeqs.has(lease.seq)) lease.lose(new LeaseLost(lease.seq));
  }

  get #isEnding(): boolean {
    return this.all.some((lease) => lease.isEnding);
  }

  async #end<T>(leases: HeldLease[], request: () => Promise<T>): Promise<T> {
    for (const lease of leases) lease.isEnding = true;
    try {
      const result = await request();
      for (const lease of leases) lease.isRenewed = false;
      return result;
    } catch (error) {
      if (error instanceof LeaseLost) leases[0].lose(error); // of an append, which has one lease
      this.#isInDoubt ||= error instanceof ReplogError && error.outcome === "unknown";
      throw error;
    } finally {
      for (const lease of leases) lease.isEnding = lease.isEndingSingly = false;
      this.#waiters.notify();
    }
  }

  #renewAfter(startMs: number): void {
    const leftMs = Math.max(0, startMs + this.#periodMs - performance.now());
    this.#timer = setTimeout(Leases.#renewIfHeld, leftMs, new WeakRef(this)).unref();
  }

  /** Lets the leases pass if the program has dropped both the jobs and their loop. */
  static #renewIfHeld(reference: WeakRef<Leases>): void {
    const leases = reference.deref();
    if (leases) void leases.#renew();
  }

  /** Retries beyond the end of the leases, because a new leader starts all leases again. */
  async #renew(): Promise<void> {
    const { queue } = this.taker, backoff = new Backoff(false);
    const timeoutMs = Math.max(Math.min(this.#periodMs, queue.cluster.timeoutMs), MIN_ATTEMPT_MS);
    for (let renew = this.open; renew.length; renew = this.open) {
      const startMs = performance.now();
      try {
        const { lost } = await queue.attempt({ renew }, timeoutMs);
        for (const lease of renew)
          if (lost.some(({ seq }) => seq === lease.seq)) void this.#noteLoss(lease);
        if (this.open.length) this.#renewAfter(startMs);
        return;
      } catch (caught) {
        const error = expected(caught);
        const isGone = error instanceof MemberError
          && ["NOT_FOUND", "FAILED_PRECONDITION", "PERMISSION_DENIED"].includes(error.status);
        if (isGone || queue.cluster.isClosed)
          return renew.forEach((lease) => void this.#noteLoss(lease, error.message));
      }
      await backoff.pause(performance.now() + this.#periodMs);
    }
  }

  async #noteLoss(lease: HeldLease, cause?: string): Promise<void> {
    // A concurrent `done` or `release` may be what has ended the lease.
    while (lease.isEnding) await this.#waiters.until(() => !lease.isEnding);
    if (lease.isRenewed) lease.lose(new LeaseLost(lease.seq, cause));
  }
}

function alreadyEnded(what: string): ReplogError {
  return new ReplogError("FAILED_PRECONDITION", `${what} is already done or released: `
    + "call one of these once, before the next turn of the loop");
}
