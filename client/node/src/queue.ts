import { hostname } from "node:os";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { toConsumer } from "./consumers.js";
import type { Ending } from "./ending.js";
import { expected, type Outcome, ReplogError, validate, validateName } from "./errors.js";
import { noteUnfinished } from "./exit.js";
import type { Wait } from "./time.js";
import type { Consumer, JobInfo, LetterRange } from "./types.js";
import { decode, encode, type Lease, type Replies, validateUint64 } from "./wire.js";

const MAX_WORKER_BYTES = 64;
const OLD_MS = 60000; // after a refusal, requests have no fields of version 0.6 for this time

const oldUntilMs = new WeakMap<Cluster, number>();
let ownName: string | undefined;

/** A lease, and how to end it. */
export type End = readonly [Lease, Ending];

/** Returns the name of this process. All its threads have the same microsecond as their origin. */
function processName(): string {
  const digits = (Math.round(performance.timeOrigin * 1000) % 0x10000).toString(16);
  const tail = `:${process.pid}:${digits.padStart(4, "0")}`;
  return hostname().replace(/[^\w.-]/g, "-").slice(0, MAX_WORKER_BYTES - tail.length) + tail;
}

/** Returns the lists of a WorkRequest. */
function listsOf(ends: End[], hasDetails: boolean) {
  const lists: Record<Ending["use"], object[]> = { done: [], release: [], unused: [] };
  for (const [{ seq, token }, ending] of ends) {
    const isPlain = !hasDetails || ending.use !== "release";
    lists[ending.use].push(isPlain ? { seq, token } : { seq, token, ...ending });
  }
  return lists;
}

/** Hides the details, which also the jobs of programs for version 0.5 have: see ReceivedRecord. */
function toInfo({ seq, state, attempts, timeUs, ...details }: JobInfo): JobInfo {
  const info = { seq, state, attempts, timeUs };
  for (const [name, value] of Object.entries(details))
    if (value) Object.defineProperty(info, name, { value, writable: true, configurable: true });
  return info;
}

function validateSeq(seq: bigint): void {
  validateUint64({ seq });
  validate(seq, `seq is ${seq}: pass the seq of a job, as jobs() returns it`);
}

/** Makes the calls for one shared consumer. */
export class Queue {
  #clusterId = 0n; // of the leases

  constructor(readonly cluster: Cluster, readonly consumer: string, readonly log?: string) {
    validateName("consumer name", consumer);
  }

  /** Makes one attempt of Work. `onStart` gets the call before its request is sent. */
  async attempt(
    fields: object, timeoutMs: number, onStart?: (call: Call) => void,
  ): Promise<Replies["Work"]> {
    const { cluster } = this, kind = "renew" in fields ? "renewal" : "long";
    const reply = await this.#withFallback(async (worker) => {
      const clusterId = this.#clusterId, deadlineMs = performance.now() + timeoutMs;
      const request = encode("Work", this.#request({ ...fields, worker, clusterId }));
      const call = await cluster.start("Logs", "Work", deadlineMs, undefined, kind);
      onStart?.(call);
      return decode("Work", await call.exchange(request));
    });
    this.#clusterId ||= reply.clusterId;
    return reply;
  }

  /**
   * Ends leases, and leases up to `take` further jobs. The reply has those even if leases were
   * lost. `earlier` is the outcome of earlier calls for the same ends.
   */
  async end(ends: End[], take: number, { timeoutMs, persists }: Wait, earlier?: Outcome) {
    const inDoubt = { take: 0 }; // the jobs in each lost reply stay leased
    const jobs = ends.length > 1 ? `${ends.length} jobs` : `job ${ends[0][0].seq}`;
    const forget = noteUnfinished(`${jobs} of consumer ${this.consumer} may still be leased; `
      + "await the end of the worker's loop first");
    const send = (worker?: string, outcome = earlier) => {
      const { done, release, unused } = listsOf(ends, !!worker), clusterId = this.#clusterId;
      const request = this.#request({ done, release, unused, take, worker, clusterId });
      return this.cluster.repeat("Work", request,
        { inDoubt, kind: "lasting", timeoutMs, persists, earlier: outcome });
    };
    const needsDetails = ends.some(([, ending]) => ending.delayMs || ending.noRetry);
    const { reply, isRepeated } = await this.#withFallback(send, needsDetails).finally(forget);
    const lost = reply.lost.filter(({ seq, finished }) => {
      const use = ends.find(([lease]) => lease.seq === seq)?.[1].use;
      return use !== "unused" && !(isRepeated && (finished || use !== "done"));
    });
    return { reply, lostSeqs: new Set(lost.map(({ seq }) => seq)) };
  }

  /** Sends a request with the name of the process, or without new fields to an older member. */
  async #withFallback<T>(
    send: (worker?: string, earlier?: Outcome) => Promise<T>, needsDetails = false,
  ): Promise<T> {
    if (!needsDetails && performance.now() < (oldUntilMs.get(this.cluster) ?? 0)) return send();
    try {
      return await send(ownName ??= processName());
    } catch (caught) {
      const error = expected(caught);
      if (error.code !== "unknown-field") throw error;
      oldUntilMs.set(this.cluster, performance.now() + OLD_MS);
      if (!needsDetails) return send(undefined, error.outcome);
      throw new ReplogError(error.status, "a delay and retry: false need version 0.6: upgrade all "
        + `members, or omit them (${error.message})`, error.outcome, error);
    }
  }

  /** Changes fields of the consumer. */
  async set(fields: object): Promise<Consumer> {
    const { cluster, consumer: name, log } = this, since = { sinceVersion: "0.6" };
    validate(log, "only a consumer of a named log can be changed or paused: use client.log(name)");
    const { reply } = await cluster.repeat("SetConsumer", { ...fields, name, log }, since);
    return toConsumer(reply.consumer);
  }

  /** Returns the jobs of all pages. */
  async list(): Promise<JobInfo[]> {
    const all: JobInfo[] = [];
    for (let fromSeq = 0n; ;) {
      const { jobs, nextSeq } = await this.cluster.unary("ListJobs", this.#request({ fromSeq }));
      all.push(...jobs.map(toInfo));
      if (nextSeq <= fromSeq) return all;
      fromSeq = nextSeq;
    }
  }

  async retry(method: "RetryJobs" | "RetryDelayedJobs", seq?: bigint): Promise<bigint> {
    if (seq !== undefined) validateSeq(seq);
    return (await this.#change(method, seq))?.retried ?? 1n;
  }

  async retryLetters({ fromSeq, toSeq }: LetterRange): Promise<bigint> {
    for (const seq of [fromSeq, toSeq]) if (seq !== undefined) validateSeq(seq);
    const again = fromSeq !== undefined;
    let total = 0n;
    do {
      const { reply } = await this.cluster.repeat(
        "RetryDeadLetters", this.#request({ fromSeq, toSeq, again }), { sinceVersion: "0.7" });
      ({ fromSeq, toSeq } = reply);
      total += reply.retried;
    } while (fromSeq);
    return total;
  }

  async skip(seq: bigint): Promise<void> {
    validateSeq(seq);
    await this.#change("SkipJob", seq);
  }

  async skipParked(): Promise<bigint> {
    return (await this.cluster.unary("SkipJob", this.#request({ parked: true }))).skipped;
  }

  /** Returns undefined if an attempt without a reply has made the change. */
  async #change<M extends "RetryJobs" | "RetryDelayedJobs" | "SkipJob">(method: M, seq?: bigint) {
    try {
      const sinceVersion = method === "RetryDelayedJobs" ? "0.7" : undefined;
      return (await this.cluster.repeat(method, this.#request({ seq }), { sinceVersion })).reply;
    } catch (caught) {
      const error = expected(caught);
      const hasChanged = error.code === "no-job" || error.code === "not-parked";
      if (error.outcome === "unknown" && hasChanged) return undefined;
      throw error;
    }
  }

  #request(fields: object) {
    return { ...fields, consumer: this.consumer, log: this.log };
  }
}
