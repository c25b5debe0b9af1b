import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { isGeneratorObject } from "node:util/types";
import { DONE, INTERRUPTED, reasonOf } from "./ending.js";
import {
  ConditionFailed, isOutage, ReplogError, typeOf, validate, validateRange,
} from "./errors.js";
import { Job } from "./job.js";
import type { HeldLease, Leases } from "./leases.js";
import { onAbort } from "./loops.js";
import { checkedPlain, durationMs } from "./options.js";
import { onTermination } from "./signals.js";
import { Waiters } from "./time.js";
import { MAX_JOBS, type Worker } from "./worker.js";

const MAX_CONCURRENCY = 1024; // a consumer leases no more jobs
const GRACE_MS = 25000; // Kubernetes kills a process after 30 s
const MAX_TIMER_MS = 2 ** 31 - 1;
const SPARE_HANDLERS = 64;
const REPORT_MS = 100; // finished jobs wait this long for the rest of their batch
const TURN_MS = 5; // a batch lets the event loop run at this interval, for signals and renewals
const SIGNAL_GAP_MS = 200; // a signal for all processes may end the child of a handler first
const GAP_EVERY_MS = 2000; // further failures do not wait for a signal, so that many stay fast

/**
 * Does the work of a job. The signal is `job.signal`. A return finishes the job, unless that is
 * lost and the handler has used the signal or seen `job.lost`.
 */
export type Handler = (job: Job, signal: AbortSignal) => unknown;

/** Options of `run`. */
export interface RunOptions {
  /**
   * The number of concurrent jobs, at most 1,024. Default: 1. Handlers that ignore their aborted
   * signal do not count, up to this number of them, or 64 if that is more.
   */
  concurrency?: number;
  /**
   * Leases up to this number of jobs in one call, at most 256, for each unit of `concurrency`. They
   * run in turn, and are reported together. A shutdown returns those that have not begun.
   * Default: 1.
   */
  batch?: number;
  /** Begins the shutdown when it is aborted. */
  signal?: AbortSignal;
  /** The time for which a shutdown waits for running handlers. Default: 25,000. */
  graceMs?: number;
  /** false: leaves SIGTERM and SIGINT to the program. */
  handleSignals?: boolean;
  /** Receives exceptions and lost leases, instead of a process warning. It is not awaited. */
  onError?: (error: unknown, job: Job) => unknown;
}

/** Returns an error with its stack, indented and without control characters. */
function printable(error: unknown): string {
  return inspect(error).replace(/[^\P{Cc}\n]/gu, "?").replace(/^/gm, "  ");
}

/**
 * Runs a handler in the loops of several workers, until a shutdown.
 * @internal
 */
export class Runner {
  readonly #workers: Worker[];
  readonly #graceMs: number;
  readonly #batch: number;
  readonly #running = new Map<Leases, HeldLease>();
  readonly #waiters = new Waiters(); // for fewer stragglers
  #stragglers = 0; // handlers that have lost their job, and no longer occupy a worker
  #hasWarned = false;
  #signals = 0;
  #gapEndMs = -Infinity; // of the last wait for a signal
  #grace?: NodeJS.Timeout; // set during the shutdown
  #isOver = false; // the results of handlers no longer count

  constructor(readonly name: string, readonly handler: Handler, readonly options: RunOptions,
    newWorker: () => Worker) {
    validate(typeof handler === "function", `handler is ${typeOf(handler)}: pass a function`);
    const { concurrency = 1, batch = 1, graceMs = GRACE_MS, onError } =
      checkedPlain("run", options);
    validateRange("concurrency", concurrency, 1, MAX_CONCURRENCY);
    validateRange("batch", batch, 1, MAX_JOBS);
    this.#batch = batch;
    validate(onError === undefined || typeof onError === "function",
      `onError is ${typeOf(onError)}: pass a function, or omit it`);
    this.#graceMs = durationMs("graceMs", graceMs, 0, MAX_TIMER_MS);
    this.#workers = Array.from({ length: concurrency }, newWorker);
  }

  async run(): Promise<void> {
    const { signal, handleSignals = true } = this.options, failures: unknown[] = [];
    const unlisten = [signal && onAbort(signal, () => this.#stop())];
    if (handleSignals) unlisten.push(this.#listen());
    // Neither renewals nor a hanging handler keep the process and the leases alive.
    const alive = setInterval(() => this.#running, MAX_TIMER_MS);
    await Promise.all(this.#workers.map((worker) => this.#work(worker).catch((error) => {
      failures.push(error);
      this.#stop();
    })));
    this.#isOver = true;
    clearInterval(alive);
    clearTimeout(this.#grace);
    for (const end of unlisten) end?.();
    if (failures.length) throw failures[0];
  }

  #listen(): () => void {
    const unlisten = onTermination(() => {
      if (++this.#signals === 1) return this.#stop();
      unlisten(); // a third one ends the process
      this.#interrupt();
    });
    return unlisten;
  }

  #stop(): void {
    this.#grace ??= setTimeout(() => this.#interrupt(), this.#graceMs);
    for (const worker of this.#workers) worker.stop();
    this.#waiters.notify();
  }

  #interrupt(): void {
    this.#isOver = true;
    for (const [leases, lease] of this.#running) {
      void leases.close(INTERRUPTED); // first, because an aborted handler may call `fail`
      lease.abort(new ReplogError("CANCELLED", "the runner has shut down"));
    }
  }

  async #work(worker: Worker): Promise<void> {
    for await (const { jobs, leases } of worker.withLeases(this.#batch))
      await (jobs.length > 1 ? this.#runBatch(jobs, leases) : this.#runOne(jobs[0], leases));
  }

  async #runBatch(jobs: Job[], leases: Leases): Promise<void> {
    const finished: Job[] = [];
    const timer = setInterval(() => void this.#finish(finished.splice(0), leases), REPORT_MS);
    let turnMs = performance.now() + TURN_MS;
    for (const lease of leases.all) lease.isUnused = true;
    for (const job of jobs) {
      if (performance.now() > turnMs) {
        await nextTurn();
        turnMs = performance.now() + TURN_MS;
      }
      const lease = Job.leaseOf(job);
      lease.isUnused = !!this.#grace || !lease.isRenewed || leases.taker.queue.cluster.isClosed;
      if (!lease.isUnused) await this.#runOne(job, leases, finished);
    }
    clearInterval(timer);
    await this.#finish(finished, leases);
  }

  /** Reports finished jobs in one call. Never rejects: the worker repeats a call that fails. */
  async #finish(jobs: Job[], leases: Leases): Promise<void> {
    if (!jobs.length || this.#isOver) return;
    await leases.endRest(jobs.map(Job.leaseOf), DONE)
      .catch((error) => void this.#report(error, jobs[0]));
    for (const job of jobs) if (job.lost) void this.#report(Job.leaseOf(job).loss, job);
  }

  async #runOne(job: Job, leases: Leases, finished?: Job[]): Promise<void> {
    const lease = Job.leaseOf(job);
    this.#running.set(leases, lease);
    const aborted = new Promise<void>((resolve) => (lease.onAbort = resolve));
    const task = this.#handle(job, leases, finished);
    await Promise.race([task, aborted]);
    this.#running.delete(leases);
    if (lease.loss) await this.#leave(job, task);
  }

  /** Lets the handler of a lost job go on without its worker, as soon as the limit permits. */
  async #leave(job: Job, task: Promise<void>): Promise<void> {
    const limit = Math.max(SPARE_HANDLERS, this.#workers.length);
    let hasEnded = false, isCounted = false;
    void this.#report(Job.leaseOf(job).loss, job);
    void task.then(() => {
      hasEnded = true;
      if (isCounted) this.#stragglers--;
      this.#waiters.notify();
    });
    if (this.#stragglers >= limit && !this.#hasWarned) {
      this.#hasWarned = true;
      process.emitWarning(`replog: ${limit} handlers of consumer ${this.name} still run after `
        + "losing their jobs, and further ones lower the concurrency: end them by their signal",
      { code: "REPLOG_HANDLERS_HANG" });
    }
    const mayGoOn = () => hasEnded || this.#grace || this.#stragglers < limit;
    while (!mayGoOn()) await this.#waiters.until(mayGoOn);
    isCounted = !hasEnded;
    if (isCounted) this.#stragglers++;
  }

  /** Runs the handler, and ends its job or adds it to `finished`. Never rejects. */
  async #handle(job: Job, leases: Leases, finished?: Job[]): Promise<void> {
    const lease = Job.leaseOf(job), { handler } = this;
    try {
      validate(!isGeneratorObject(await handler(job, job.signal)),
        "the handler has returned a generator, which never runs: pass a function without yield");
      const isAwaited = !lease.isEnding;
      if (!isAwaited) await leases.settled();
      if (this.#isOver || lease.hasEnded) return;
      // The job must not finish without its results, unless the handler has seen them refused.
      const { failure } = lease;
      if (failure && !(isAwaited && failure instanceof ConditionFailed)) throw failure;
      if (finished && !lease.loss && !lease.instead) {
        lease.ending = DONE;
        finished.push(job);
      } else if (!lease.isAbandoned) {
        await (lease.instead ? job.release() : job.done());
      }
    } catch (error) {
      await this.#fail(error, job, leases).catch((failure) => {
        if (!lease.loss) void this.#report(failure, job);
      });
    }
  }

  async #fail(error: unknown, job: Job, leases: Leases): Promise<void> {
    const lease = Job.leaseOf(job);
    const comesFrom = (signal?: AbortSignal) =>
      signal?.aborted && [error, (error as Error)?.cause].includes(signal.reason);
    if (this.#isOver || comesFrom(job.signal) || comesFrom(this.options.signal)) return;
    void this.#report(error, job);
    if (lease.isRenewed) await this.#awaitSignal();
    await leases.settled();
    const isCutShort = this.#signals || (this.#grace && error === lease.failure && isOutage(error));
    // The worker repeats an ending that is due, and gives back what the shutdown has cut short.
    if (lease.isRenewed && !lease.ending && !isCutShort) await job.fail(reasonOf(error));
  }

  async #awaitSignal(): Promise<void> {
    if (this.options.handleSignals === false) return;
    const nowMs = performance.now();
    if (nowMs >= this.#gapEndMs + GAP_EVERY_MS) this.#gapEndMs = nowMs + SIGNAL_GAP_MS;
    while (!this.#grace && performance.now() < this.#gapEndMs) await sleep(10);
  }

  async #report(error: unknown, job: Job): Promise<void> {
    const warn = (cause: unknown) => process.emitWarning(
      `replog: job ${job.seq} of consumer ${this.name} has failed in attempt ${job.attempt}`,
      { code: "REPLOG_JOB_FAILED", detail: printable(cause) });
    try {
      await (this.options.onError ?? warn)(error, job);
    } catch (failure) {
      warn(new AggregateError([error, failure], "onError has thrown"));
    }
  }
}
