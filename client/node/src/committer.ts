import type { Cluster } from "./cluster.js";
import { expected, isNoLog, isRefusal, isSeek, type Outcome, ReplogError } from "./errors.js";
import { Waiters } from "./time.js";
import type { Position } from "./types.js";

const COMMIT_EVERY_MS = 1000;

/** Sends the newest position of a consumer, at most once a second. */
export class Committer {
  /** The state of the consumer from which the reader has begun; 0n: unknown. */
  asOfSeq = 0n;
  /** True if a seek has moved the consumer since then. No position is sent until `reset`. */
  isMoved = false;
  readonly #waiters = new Waiters();
  #position: Position = { clusterId: 0n, nextSeq: 0n };
  #confirmedSeq = 0n;
  #task?: Promise<void>;
  #failure?: ReplogError;
  #isClosing = false;

  constructor(readonly cluster: Cluster, readonly name: string, readonly log?: string) {}

  note(position: Position): void {
    this.check();
    if (this.isMoved || position.nextSeq <= this.#position.nextSeq) return;
    this.#position = position;
    this.#task ??= this.#run();
  }

  /** Forgets the positions from before a seek. */
  reset(): void {
    this.#position = { clusterId: 0n, nextSeq: 0n };
    this.#confirmedSeq = this.asOfSeq = 0n;
    this.isMoved = false;
  }

  /** Throws if a position could not be sent, and is not retried. */
  check(): void {
    if (this.#failure) throw this.#failure;
  }

  /** Sends the last position without a pause, and waits for the reply. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#waiters.notify();
    await this.#task;
    this.check();
  }

  async #run(): Promise<void> {
    let outcome: Outcome = "not-applied"; // of all attempts since the last confirmed one
    while (!this.#failure && !this.isMoved && this.#position.nextSeq > this.#confirmedSeq) {
      const position = this.#position;
      try {
        const request = { name: this.name, ...position, consumerAsOfSeq: this.asOfSeq };
        await this.cluster.unary("CommitPosition", { ...request, log: this.log });
        this.#confirmedSeq = position.nextSeq;
        outcome = "not-applied";
      } catch (caught) {
        const error = expected(caught);
        if (outcome === "not-applied") outcome = error.outcome;
        const status = error.status === "NOT_FOUND" ? "FAILED_PRECONDITION" : error.status;
        const text = `cannot commit the position of consumer ${this.name}: ${error.message}`;
        if (isSeek(error)) this.isMoved = true;
        else if (isNoLog(error)) this.#failure = error;
        else if (isRefusal(error) || this.#isClosing || this.cluster.isClosed)
          this.#failure = new ReplogError(status, text, outcome);
      }
      await this.#waiters.until(() => this.#isClosing, COMMIT_EVERY_MS);
    }
    this.#task = undefined;
  }
}
