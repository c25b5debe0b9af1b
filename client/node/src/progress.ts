import { type Ending, INTERRUPTED, RELEASED } from "./ending.js";
import type { HeldLease, Leases } from "./leases.js";

const LEFT_EARLY: Ending = {
  ...RELEASED,
  reason: "its batch was left before the end of any job: call job.done(), or use log.run",
};

let hasWarned = false;

/** Warns once. Programs may turn the warnings of `process` into errors, so it prints a line. */
function warnOfGuess({ taker: { queue: { consumer, log } } }: Leases): void {
  if (hasWarned) return;
  hasWarned = true;
  try {
    console.warn(`replog: a loop over batches of consumer ${consumer}${log ? ` of log ${log}` : ""}`
      + " lets the library guess which jobs have run, so jobs may be lost or run again: use the "
      + "runner, log.run(consumer, handler, { batch: N }), or end each job yourself");
  } catch {
    // the program has replaced `console`
  }
}

/** A job has run if the program has taken it out, and has not broken off at it or before it. */
export class Progress {
  readonly #taken = new Set<HeldLease>(); // since a loop last ended at its first job
  readonly #skipped = new Set<HeldLease>(); // a loop has ended at them, or before them
  readonly #loops = new Set<{ index: number }>(); // the open ones
  #newest?: HeldLease; // of `taken`, until a loop passes it
  #isNewestLate = false; // it was taken after a stop

  /** `held` returns the leases in the present order of the batch, which a program may sort. */
  constructor(readonly leases: Leases, readonly held: () => HeldLease[]) {
    leases.onUnreached = () => warnOfGuess(leases);
  }

  get #isStopping(): boolean {
    return !this.leases.taker.persists();
  }

  /** Notes that the program receives a job. */
  take(lease: HeldLease): void {
    if (!this.#taken.size && this.held()[0].isReached) this.#taken.add(this.held()[0]);
    if (!this.#taken.has(lease)) [this.#newest, this.#isNewestLate] = [lease, this.#isStopping];
    lease.isReached = true;
    this.#taken.add(lease);
  }

  /** Yields the item of each index for a loop of the program. */
  *loop<T>(itemAt: (index: number) => T): Generator<T, void> {
    const held = this.held(), at = { index: 0 };
    this.#loops.add(at);
    try {
      for (; at.index < held.length; at.index++) {
        this.take(held[at.index]);
        yield itemAt(at.index);
        if (this.#newest === held[at.index]) this.#newest = undefined;
      }
    } finally {
      this.#loops.delete(at);
      this.leases.returnsUnreached = true;
      for (const [index, lease] of held.entries()) {
        if (index < at.index) this.#taken.add(lease);
        else if (at.index || this.#isStopping) this.#skipped.add(lease);
        else this.#taken.delete(lease); // as by `[first] = batch`: the work may still follow
      }
    }
  }

  /** Makes `done` return the jobs that the program has not gone past. */
  holdBack(): void {
    const { leases } = this, held = this.held();
    if (held.some((l) => !(l.hasEnded || l.isEnding || l.ending || l.instead || l.isAbandoned)))
      warnOfGuess(leases);
    if (!this.#isStopping && !held.some((lease) => lease.isReached)) return; // it is discarded
    leases.returnsUnreached = true;
    const isSample = this.#taken.size === 1 && !this.#isStopping;
    const isPartial = this.#taken.size < held.length && !isSample;
    const doubted = isPartial || this.#isNewestLate ? this.#newest : undefined;
    const end = Math.min(held.length, ...[...this.#loops].map((loop) => loop.index));
    const rest = held.filter((lease, i) => !lease.hasEnded && !lease.isEnding
      && (i >= end || lease === doubted || !this.#taken.has(lease) || this.#skipped.has(lease)));
    // Without a cost, the same batch would return at once.
    const isStuck = rest.length === held.length && !this.#isStopping;
    for (const lease of rest) lease.instead ??= isStuck ? LEFT_EARLY : INTERRUPTED;
  }
}
