import { type Ending, INTERRUPTED, RELEASED } from "./ending.js";
import type { HeldLease, Leases } from "./leases.js";

const LEFT_EARLY: Ending = {
  ...RELEASED,
  reason: "its batch was left before the end of any job: call job.done(), or use log.run",
};

/** Notes how far a program has come in a batch, so that `done` finishes no job that has not run. */
export class Progress {
  readonly #taken = new Set<HeldLease>(); // since the last look at only the first job
  readonly #skipped = new Set<HeldLease>(); // a loop has ended at them, or before them
  readonly #loops = new Set<{ index: number }>(); // the open ones
  #late?: HeldLease; // the last job that was first received after a stop, until a loop passes it

  /** `held` returns the leases in the present order of the batch, which a program may sort. */
  constructor(readonly leases: Leases, readonly held: () => HeldLease[]) {}

  get #isStopping(): boolean {
    return !this.leases.taker.persists();
  }

  /** Notes that the program receives a job. */
  take(lease: HeldLease): void {
    if (!lease.isReached && this.#isStopping) this.#late = lease;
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
        if (this.#late === held[at.index]) this.#late = undefined;
      }
    } finally {
      this.#loops.delete(at);
      this.leases.returnsUnreached = true;
      for (const [index, lease] of held.entries()) {
        if (index < at.index) this.take(lease);
        else if (at.index || this.#isStopping) this.#skipped.add(lease);
        else this.#taken.delete(lease); // as by `[first] = batch`: the work may still follow
      }
    }
  }

  /** Makes `done` return the jobs that the program has not gone past. */
  holdBack(): void {
    const { leases } = this, held = this.held();
    const hasLoop = leases.returnsUnreached || this.#loops.size > 0;
    if (!hasLoop && !this.#isStopping && !held.slice(1).some((lease) => lease.isReached)) {
      leases.returnsUnreached = this.#taken.size > 0;
      return;
    }
    leases.returnsUnreached = true;
    const first = held.findIndex((lease, i) =>
      !lease.isReached || lease === this.#late || !this.#taken.has(held[i + 1] ?? lease));
    const end = Math.min(first < 0 ? held.length : first, ...[...this.#loops].map((l) => l.index));
    const rest = held.filter((lease, i) =>
      (i >= end || this.#skipped.has(lease)) && !lease.hasEnded && !lease.isEnding);
    // Without a cost, the same batch would return at once.
    const isStuck = rest.length === held.length && !this.#isStopping;
    for (const lease of rest) lease.instead ??= isStuck ? LEFT_EARLY : INTERRUPTED;
  }
}
