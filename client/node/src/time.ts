/** Waits with a limit. All deadlines are values of performance.now(). */
import { setTimeout as sleep } from "node:timers/promises";

/** Pauses between attempts: for a random time whose limit doubles from 20 to 500 ms. */
export class Backoff {
  #limitMs = 0;

  constructor(readonly keepsProcessAlive = true) {}

  reset(): void {
    this.#limitMs = 0;
  }

  async pause(deadlineMs = Infinity): Promise<void> {
    this.#limitMs = Math.min(2 * this.#limitMs || 20, 500);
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
  async until(holds: () => unknown, timeoutMs = Infinity): Promise<boolean> {
    if (holds()) return true;
    return new Promise((resolve) => {
      const finish = (result: boolean) => {
        clearTimeout(timer);
        this.#checks.delete(check);
        resolve(result);
      };
      const check = () => holds() && finish(true);
      const timer = timeoutMs < 2 ** 31 ? setTimeout(finish, timeoutMs, false) : undefined;
      this.#checks.add(check);
    });
  }
}
