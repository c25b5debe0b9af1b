import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { expected, validate, validateName } from "./errors.js";
import { noteUnfinished } from "./exit.js";
import type { JobInfo } from "./types.js";
import { decode, encode, type Lease, type Replies, validateUint64 } from "./wire.js";

/** How a worker ends a lease: a field of WorkRequest. */
export type Use = "done" | "release" | "unused";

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
    const request = encode("Work", this.#request({ ...fields, clusterId: this.#clusterId }));
    const { cluster } = this, deadlineMs = performance.now() + timeoutMs;
    const kind = "renew" in fields ? "renewal" : "long";
    const call = await cluster.start("Logs", "Work", deadlineMs, undefined, kind);
    onStart?.(call);
    const reply = decode("Work", await call.exchange(request));
    this.#clusterId ||= reply.clusterId;
    return reply;
  }

  /**
   * Ends leases, and leases up to `take` further jobs. The reply has those even if leases were
   * lost.
   */
  async end(use: Use, leases: Lease[], take = 0) {
    const request = this.#request({ [use]: leases, take, clusterId: this.#clusterId });
    const inDoubt = { take: 0 }; // the jobs in each lost reply stay leased, and lose an attempt
    const jobs = leases.length > 1 ? `${leases.length} jobs` : `job ${leases[0].seq}`;
    const forget = noteUnfinished(`${jobs} of consumer ${this.consumer} may still be leased; `
      + "await the end of the worker's loop first");
    const { reply, isRepeated } =
      await this.cluster.repeat("Work", request, { inDoubt, kind: "lasting" }).finally(forget);
    const lost = reply.lost.filter(({ finished }) => !(isRepeated && (finished || use !== "done")));
    return { reply, lostSeqs: new Set(lost.map(({ seq }) => seq)) };
  }

  /** Returns the jobs of all pages. */
  async list(): Promise<JobInfo[]> {
    const all: JobInfo[] = [];
    for (let fromSeq = 0n; ;) {
      const { jobs, nextSeq } = await this.cluster.unary("ListJobs", this.#request({ fromSeq }));
      all.push(...jobs);
      if (nextSeq <= fromSeq) return all;
      fromSeq = nextSeq;
    }
  }

  async retry(seq?: bigint): Promise<bigint> {
    if (seq !== undefined) validateSeq(seq);
    return (await this.#change("RetryJobs", seq))?.retried ?? 1n;
  }

  async skip(seq: bigint): Promise<void> {
    validateSeq(seq);
    await this.#change("SkipJob", seq);
  }

  /** Returns undefined if an attempt without a reply has made the change. */
  async #change<M extends "RetryJobs" | "SkipJob">(method: M, seq?: bigint) {
    try {
      return await this.cluster.unary(method, this.#request({ seq }));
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
