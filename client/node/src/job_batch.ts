import { DONE, type Ending, failed, givenBack, released } from "./ending.js";
import { LeaseLost, validate } from "./errors.js";
import { Job } from "./job.js";
import { type Leases, releaseOf } from "./leases.js";
import { Progress } from "./progress.js";
import type { FailOptions, ReleaseOptions } from "./types.js";

/**
 * Jobs that were leased together. Its methods end all that have not ended yet, in one call. If
 * any job is `lost`, they still end the others, and then throw {@link LeaseLost}. If a loop over
 * the batch was left early, the jobs that the program has never accessed return unused instead.
 */
export interface JobBatch extends ReadonlyArray<Job> {
  /**
   * Finishes the jobs, except those that the program has seen lost. Releases those whose release
   * was refused. The same call leases the next batch.
   *
   * Use `run` with `batch` instead, or end each job singly. For other jobs, this method has to
   * guess from the program's accesses whether they have run, and warns once on stderr. It finishes
   * the jobs that the program has gone past, or all if it has accessed none. After a loop that has
   * ended early, its present job and the later ones return. The guess errs both ways: it misses a
   * `break` from a loop over a copy, and takes `const [job] = batch` for one.
   */
  done(): Promise<void>;
  /** Works like {@link Job.fail} for each job. */
  fail(reason: unknown, options?: FailOptions): Promise<void>;
  /** Works like {@link Job.release} for each job. */
  release(delayMs?: number | ReleaseOptions): Promise<void>;
  /** Works like {@link Job.giveBack} for each job. */
  giveBack(delayMs?: number | ReleaseOptions): Promise<void>;
}

/** Returns a view of a batch that notes which jobs the program has reached. */
function watched(batch: Job[], progress: Progress): Job[] {
  const reach = <T>(value: T) => {
    if (value instanceof Job) progress.take(Job.leaseOf(value));
    return value;
  };
  const loop = (hasIndex: boolean) => progress.loop((i) => (hasIndex ? [i, batch[i]] : batch[i]));
  return new Proxy(batch, {
    get: (_, key) => (key === Symbol.iterator || key === "values" || key === "entries"
      ? () => loop(key === "entries") : reach(Reflect.get(batch, key))),
  });
}

/**
 * Returns a batch of the jobs, which have all the open ones of these leases.
 * @internal
 */
export function batchOf(jobs: Job[], leases: Leases): JobBatch {
  const { log } = leases.taker.queue, held = jobs.map(Job.leaseOf);
  const batch = [...jobs], progress = new Progress(leases, () => batch.map(Job.leaseOf));
  const end = async (ending: Ending) => {
    await leases.endRest(held, ending);
    const lost = held.filter((lease) => lease.loss);
    if (!lost.length) return;
    throw new LeaseLost(lost[0].seq, `the batch has lost ${lost.length} of ${jobs.length} jobs, `
      + "and has ended the others; if the program was paused or blocked, raise leaseMs");
  };
  const methods: Omit<JobBatch, keyof Job[]> = {
    async done(results?: unknown) {
      validate(results === undefined, "a batch takes no results: pass them to job.done");
      progress.holdBack();
      await end(DONE);
    },
    fail: async (reason, options) => end(releaseOf(held, () => failed(reason, options, log))),
    release: async (delayMs) => end(releaseOf(held, () => released(delayMs, log))),
    giveBack: async (delayMs) => end(releaseOf(held, () => givenBack(delayMs, log))),
  };
  for (const [name, value] of Object.entries(methods))
    Object.defineProperty(batch, name, { value });
  return watched(batch, progress) as Job[] & JobBatch;
}
