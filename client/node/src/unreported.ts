import { inspect } from "node:util";
import { type Outcome, ReplogError, SessionTakenOver } from "./errors.js";
import { watchRecords } from "./exit.js";

/** Keeps the failures of a producer that no callback has received, for a call or for the exit. */
export class Unreported {
  #records?: { first: ReplogError; count: number; outcome: Outcome };
  #exceptions?: { first: unknown; count: number };
  #unwatch?: () => void; // set while there is a failure

  /** `name` describes the log. */
  constructor(readonly name: string) {}

  noteRecord(error: ReplogError): void {
    this.#records ??= { first: error, count: 0, outcome: error.outcome };
    this.#records.count++;
    if (error.outcome !== this.#records.outcome) this.#records.outcome = "unknown";
    this.#watch();
  }

  noteException(exception: unknown): void {
    (this.#exceptions ??= { first: exception, count: 0 }).count++;
    this.#watch();
  }

  /** Throws one error for all failures since the last call. */
  check(): void {
    if (!this.#unwatch) return;
    const records = this.#records, exceptions = this.#exceptions, text = this.#describe();
    this.#unwatch();
    this.#unwatch = this.#records = this.#exceptions = undefined;
    if (!records) throw exceptions?.first;
    const { first, count, outcome } = records;
    const error = first instanceof SessionTakenOver ? new SessionTakenOver(text, outcome)
      : new ReplogError(first.status, text, outcome, first);
    throw Object.assign(error, { failedRecords: count }, exceptions && { cause: exceptions.first });
  }

  #watch(): void {
    this.#unwatch ??= watchRecords(() => `with an unreported failure: ${this.#describe()}`);
  }

  #describe(): string {
    const records = this.#records, exceptions = this.#exceptions;
    const some = (count: number) =>
      `${count} record${count === 1 ? "" : "s"} of a producer for ${this.name}`;
    return [
      records && `${some(records.count)} failed, first: ${records.first.message}`,
      exceptions && `onDone threw for ${some(exceptions.count)}, first: `
        + inspect(exceptions.first).split("\n")[0],
    ].filter(Boolean).join("; ");
  }
}
