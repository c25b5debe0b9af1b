import { validate } from "./errors.js";
import { type Route, timeOf } from "./extras.js";
import type { LogReference, WriteOptions } from "./types.js";

const PART_OVERHEAD_BYTES = 40;

/** Returns the name of a named log, or throws INVALID_ARGUMENT. */
export type NameOf = (log: LogReference) => string;

/** Finds the logs and the parts of one batch. A part has the writes of one log and time. */
export class Routes {
  /** The log of the request. In place of the default log, it is that of the first write. */
  readonly log?: string;
  /** The named logs of the writes and conditions. */
  readonly logs = new Set<string>();
  readonly #parts = new Map<string, number>(); // the overhead of each one
  #hasTimer = false;

  constructor(readonly nameOf: NameOf, readonly ownLog?: string, firstLog?: LogReference) {
    this.log = ownLog ?? (firstLog === undefined ? undefined : nameOf(firstLog));
  }

  get parts(): number {
    return this.#parts.size;
  }

  /** The share of the parts in the limit of a batch. */
  get countedBytes(): number {
    if (this.parts === 1 && !this.#hasTimer) return 0;
    return [...this.#parts.values()].reduce((sum, sizeBytes) => sum + sizeBytes, 0);
  }

  /** Notes the log of a write or condition. Returns its name, unless the request has the same. */
  addLog(given?: LogReference): string | undefined {
    const name = given === undefined ? this.ownLog : this.nameOf(given);
    validate(!name === !this.log, "the default log cannot share a batch with a named log: set log "
      + "in every write and condition, or append through client.log(name)");
    if (name) this.logs.add(name);
    return name === this.log ? undefined : name;
  }

  /** Notes the part of a write. */
  addWrite(options: WriteOptions): Route {
    const log = this.addLog(options.log), { delayMs, atMs } = timeOf(options);
    const name = log ?? this.log ?? "";
    this.#parts.set(`${name} ${delayMs} ${atMs}`, PART_OVERHEAD_BYTES + name.length);
    this.#hasTimer ||= !!(delayMs || atMs);
    return { log, delayMs, atMs };
  }
}
