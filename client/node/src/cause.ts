/** Reads the trailer replog-cause, which distinguishes errors with the same status. */
import { status, type StatusObject } from "@grpc/grpc-js";

const CODES = [
  "no-log", "no-consumer", "no-key", "no-job", "no-kv", "not-parked", "condition-failed",
  "lease-lost", "consumer-moved", "no-cluster", "other-cluster", "foreign-position",
  "session-ended", "sequence-gap", "message-too-large", "too-many-readers", "truncated",
  "unknown-field", "old-members", "member-removed", "no-timer", "open-transaction", "large-value",
] as const;

// For members up to version 0.4: a copy of the frozen table in src/base/cause_phrases.c. A row has
// the code, the status (empty: any), the phrase, and the words before a number.
const PHRASES: [Code, keyof typeof status | "", string, string][] = [
  ["no-log", "NOT_FOUND", "there is no log", ""],
  ["no-consumer", "NOT_FOUND", "there is no consumer", ""],
  ["no-key", "NOT_FOUND", "no such key", ""],
  ["no-key", "NOT_FOUND", "the key is not in the store", ""],
  ["no-job", "NOT_FOUND", "is no open or parked job", ""],
  ["no-kv", "FAILED_PRECONDITION", "was created with no_kv", ""],
  ["not-parked", "FAILED_PRECONDITION", "is not parked", ""],
  ["condition-failed", "ABORTED", " does not hold: ", ""],
  ["lease-lost", "ABORTED", "the lease of the job has ended", ""],
  ["consumer-moved", "ABORTED", "was moved after", ""],
  ["no-cluster", "FAILED_PRECONDITION", "this member belongs to none", ""],
  ["other-cluster", "FAILED_PRECONDITION", "the call is for cluster ", ""],
  ["foreign-position", "FAILED_PRECONDITION", ", and this is cluster ", ""],
  ["session-ended", "FAILED_PRECONDITION", "is unknown: it was evicted", ""],
  ["session-ended", "FAILED_PRECONDITION", "has ended: it was closed", ""],
  ["sequence-gap", "FAILED_PRECONDITION", "does not follow: ", " expects "],
  ["message-too-large", "RESOURCE_EXHAUSTED", " (max_message_bytes)", " limit "],
  ["too-many-readers", "RESOURCE_EXHAUSTED", "too many readers: ", " limit "],
  ["truncated", "OUT_OF_RANGE", "lies below the first seq", ""],
  ["truncated", "OUT_OF_RANGE", " is lost: it needs seq", ""],
  ["truncated", "OUT_OF_RANGE", " was dropped: the log begins", ""],
  ["unknown-field", "INVALID_ARGUMENT", "has the unknown field", ""],
  ["old-members", "", "not every member supports", ""],
  ["member-removed", "", "was removed from the cluster", ""],
  ["member-removed", "", "has replaced its cluster", ""],
];

/** The cause of an error, such as "no-log". The top of replog.proto describes each one. */
export type Code = (typeof CODES)[number];

export interface Cause {
  code?: Code;
  /** The number that some codes have. */
  number?: bigint;
}

/** Returns the cause of a failed call. It is empty for a code of a later version. */
export function causeOf({ code: found, details, metadata }: StatusObject): Cause {
  const [trailer] = metadata.get("replog-cause");
  if (trailer) {
    const [, name, number = 0] = /^(\S+)(?: (\d+))?$/.exec(`${trailer}`) ?? [];
    const code = CODES.find((known) => known === name);
    return code ? { code, number: BigInt(number) } : {};
  }
  if (metadata.get("replog-no-cause").length > 0) return {};
  for (const [code, wanted, phrase, beforeNumber] of PHRASES) {
    if ((wanted && status[wanted] !== found) || !details.includes(phrase)) continue;
    const match = beforeNumber ? details.match(`${beforeNumber}(\\d+)`) : null;
    return { code, number: BigInt(match?.[1] ?? 0) };
  }
  return {};
}
