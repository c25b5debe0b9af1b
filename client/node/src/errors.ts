import type { status } from "@grpc/grpc-js";
import type { Cause, Code } from "./cause.js";

/** The name of a gRPC status, such as "OUT_OF_RANGE". */
export type Status = keyof typeof status;

/** The effect of a failed call. "unknown": the change may be in the log, or may still enter it. */
export type Outcome = "applied" | "not-applied" | "unknown";

/** The failure of a call, after all retries. */
export class ReplogError extends Error {
  override name = this.constructor.name;
  /** Distinguishes failures with the same status. Many have no code. */
  declare readonly code?: Code;
  /** From a producer: the number of records without `onDone` that have failed. */
  declare readonly failedRecords?: number;
  /** @internal */
  declare readonly number?: bigint;

  constructor(
    /** The kind of the failure. */
    readonly status: Status,
    message: string,
    /** Whether the call has changed the log. */
    readonly outcome: Outcome = "not-applied",
    { code, number }: Cause = {},
  ) {
    super(message);
    if (code) this.code = code;
    if (number) Object.defineProperty(this, "number", { value: number }); // JSON has no bigint
  }
}

/** A failure with the trailer replog-outcome. Any other one may come from a proxy. */
export class MemberError extends ReplogError {
  override name = "ReplogError";
}

/** A condition of an append did not hold. None of its writes were appended. */
export class ConditionFailed extends ReplogError {
  constructor(
    /** The index of the first condition that did not hold, from 0. */
    readonly index: number,
    /** The seq that this condition would have needed. */
    readonly actualSeq: bigint,
  ) {
    super("ABORTED", `conditions[${index}] does not hold: the actual seq is ${actualSeq}`,
      "not-applied", { code: "condition-failed" });
  }
}

/** The lease of a job has ended. This call has neither ended the job, nor appended anything. */
export class LeaseLost extends ReplogError {
  constructor(
    /** The seq of the job. */
    readonly seq: bigint,
    cause = "another worker may have it, or its time limit has passed; "
      + "if the program was paused or blocked, raise leaseMs",
  ) {
    super("ABORTED", `the lease of job ${seq} has ended: ${cause}`, "not-applied",
      { code: "lease-lost" });
  }
}

/** The named session has ended. The client can still read, but never appends again. */
export class SessionTakenOver extends ReplogError {
  constructor(message: string, outcome?: Outcome) {
    super("FAILED_PRECONDITION", message, outcome, { code: "session-ended" });
  }
}

/** Returns INVALID_ARGUMENT. Frequent checks use it, to build their text only after a failure. */
export function invalid(message: string): ReplogError {
  return new ReplogError("INVALID_ARGUMENT", message);
}

/** Throws INVALID_ARGUMENT unless `isValid`. */
export function validate(isValid: unknown, message: string): asserts isValid {
  if (!isValid) throw invalid(message);
}

/** Returns the type of an argument, for an error text. */
export function typeOf(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  return `of type ${(typeof value === "object" && value.constructor?.name) || typeof value}`;
}

/** Returns an argument for an error text, with its type unless that is the wanted one. */
export function shown(value: unknown, wanted?: string): string {
  if (typeof value === wanted) return `${value}`;
  if (typeof value === "string") return `the string ${JSON.stringify(value.slice(0, 64))}`;
  const isPlain = ["number", "bigint", "boolean"].includes(typeof value);
  return isPlain ? `the ${typeof value} ${value}` : typeOf(value);
}

/** Throws INVALID_ARGUMENT unless this is a valid name of a log, a consumer or a session. */
export function validateName(what: string, name: string): void {
  const isText = typeof name === "string";
  if (isText && /^[\w.:/@+=#-]{1,128}$/.test(name)) return;
  const given = isText ? `"${name}"` : `${shown(name)}, not a string`;
  throw new ReplogError("INVALID_ARGUMENT",
    `${what} is ${given}: use 1 to 128 letters, digits, and .-_:/@+=#`);
}

/** Returns an option, or throws INVALID_ARGUMENT. The default limit is that of Node's timers. */
export function positive(name: string, value: number, limit = 2 ** 31 - 1): number {
  const number = ["number", "string", "bigint"].includes(typeof value) ? Number(value) : NaN;
  if (number >= 1 && number <= limit) return number;
  throw invalid(`${name} is ${shown(value, "number")}: choose a number from 1 to ${limit}`);
}

/** Throws INVALID_ARGUMENT unless an option is missing, or a whole number in this range. */
export function validateRange(name: string, value: number | undefined, min: number, max: number) {
  validate(value === undefined || (Number.isInteger(value) && value >= min && value <= max),
    `${name} is ${shown(value, "number")}: pass a whole number from ${min} to ${max}, or omit it`);
}

/** Returns an optional limit of items, or Infinity. Throws INVALID_ARGUMENT. */
export function itemLimit(name: string, value?: number): number {
  validate(value === undefined || (Number.isSafeInteger(value) && value >= 1),
    `${name} is ${shown(value, "number")}: pass a whole number from 1, or omit it`);
  return value ?? Infinity;
}

const REFUSALS: Status[] = [
  "INVALID_ARGUMENT", "OUT_OF_RANGE", "NOT_FOUND", "ALREADY_EXISTS", "FAILED_PRECONDITION",
  "PERMISSION_DENIED", "UNAUTHENTICATED", "UNIMPLEMENTED",
];

/** Returns true if a request was rejected, and a repetition would be rejected too. */
export function isRefusal(error: ReplogError): boolean {
  return REFUSALS.includes(error.status);
}

const OUTAGES: Status[] = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL", "CANCELLED"];

/** Returns true if a request has failed for lack of a connection or a leader. */
export function isOutage(error: unknown): boolean {
  return error instanceof ReplogError && OUTAGES.includes(error.status);
}

/** Ends the name of a whole topic in a request. */
export const ALL_PARTITIONS = "#*";

/** Returns the error for a missing log. */
export function noLog(name: string, detail = "create it with createLog()"): ReplogError {
  const text = name.endsWith(ALL_PARTITIONS)
    ? `there is no topic ${name.replace(ALL_PARTITIONS, "")}, or it lacks a partition: call create()`
    : `there is no log ${name}: ${detail}`;
  return new ReplogError("NOT_FOUND", text, "not-applied", { code: "no-log" });
}

/** Returns a caught ReplogError. Throws anything else again, because that is a bug. */
export function expected(error: unknown): ReplogError {
  if (error instanceof ReplogError) return error;
  throw error;
}
