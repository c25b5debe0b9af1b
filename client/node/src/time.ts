/** Waits with a limit. All deadlines are values of performance.now(). */
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

const STARTS_PER_TURN = 512;
const STALL_MS = 1000;

let starts = 0;
let turn: Promise<unknown> = Promise.resolve();

/** For how long a call is repeated. */
export interface Wait {
  /** Replaces the timeout of the client. */
  timeoutMs?: number;
  /** While this returns true, an outage starts the timeout again. */
  persists?: () => boolean;
}

/** Spreads tasks over turns of the event loop. Thousands at once would make PINGs time out. */
export function pace(): Promise<unknown> {
  if (++starts % STARTS_PER_TURN === 0) turn = turn.then(() => nextTurn());
  return turn;
}

/** A deadline that moves if the process is paused or blocked, and so could not retry. */
export class Patience {
  readonly #timer = setInterval(() => this.deadlineMs, STALL_MS / 2).unref();
  #seenMs = performance.now();
  #deadlineMs: number;

  constructor(readonly timeoutMs: number) {
    this.#deadlineMs = this.#seenMs + timeoutMs;
  }

  get deadlineMs(): number {
    const gapMs = performance.now() - this.#seenMs;
    // Each stall has a price, so that the deadline of a busy process also passes.
    if (gapMs > STALL_MS) this.#deadlineMs += gapMs - Math.min(STALL_MS, this.timeoutMs / 10);
    this.#seenMs += gapMs;
    return this.#deadlineMs;
  }

  end(): void {
    clearInterval(this.#timer);
  }
}

/** Pauses between attempts: for a random time whose limit doubles from 20 to 500 ms. */
export class Backoff {
  #limitMs = 0;

  constructor(readonly keepsProcessAlive = true) {}

  reset(): void {
    this.#limitMs = 0;
  }

  async pause(deadlineMs = Infinity, minLimitMs = 0): Promise<void> {
    this.#limitMs = Math.max(Math.min(2 * this.#limitMs || 20, 500), minLimitMs);
    const leftMs = Math.max(0, deadlineMs - performance.now());
    const pauseMs = Math.min((this.#limitMs * (1 + Math.random())) / 2, leftMs);
    await sleep(pauseMs, undefined, { ref: this.keepsProcessAlive });
  }
}

/** Lets tasks wait for a state, like a condition variable. */
export class Waiters {
  readonly #checks = new Set<() => void>();

  /** Evaluates the conditions of all waiting tasks. */
  notify(): void {
    for (const check of this.#checks) check();
  }

  /** Returns true as soon as the condition holds, or false after the timeout. */
  async until(holds: () => unknown, timeoutMs = Infinity, keepsAlive = true): Promise<boolean> {
    if (holds()) return true;
    return new Promise((resolve) => {
      const finish = (result: boolean) => {
        clearTimeout(timer);
        this.#checks.delete(check);
        resolve(result);
      };
      const check = () => holds() && finish(true);
      const timer = timeoutMs < 2 ** 31 ? setTimeout(finish, timeoutMs, false) : undefined;
      if (!keepsAlive) timer?.unref();
      this.#checks.add(check);
    });
  }
}
