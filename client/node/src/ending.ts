/** The ways to end a lease, and the checks of their arguments. */
import { inspect } from "node:util";
import { isNativeError } from "node:util/types";
import { typeOf, validate } from "./errors.js";
import { checkedPlain, durationMs } from "./options.js";
import type { FailOptions, ReleaseOptions } from "./types.js";

const MAX_DELAY_MS = 12 * 3600 * 1000;
const MAX_REASON_BYTES = 256;

/** A field of WorkRequest, and the further fields of a Lease in it. */
export interface Ending {
  use: "done" | "release" | "unused";
  delayMs?: number;
  reason?: string;
  interrupted?: boolean;
  noRetry?: boolean;
}

export const DONE: Ending = { use: "done" };
export const RELEASED: Ending = { use: "release" };
export const INTERRUPTED: Ending = { use: "release", interrupted: true };
export const UNUSED: Ending = { use: "unused" };

const isError = (value: unknown): value is Error => value instanceof Error || isNativeError(value);

/** Returns a text for anything that was thrown: valid UTF-8 without NUL, within the limit. */
export function reasonOf(cause: unknown): string {
  const text = isError(cause) ? Error.prototype.toString.call(cause)
    : typeof cause === "string" ? cause : inspect(cause, { breakLength: Infinity });
  const data = Buffer.alloc(MAX_REASON_BYTES);
  return data.toString("utf8", 0, data.write(text)).replaceAll("\0", " ");
}

/** Returns the delay for a request, in which 0 would mean the usual one. */
function delayOf(owner: "release" | "giveBack" | "fail", given: number | ReleaseOptions,
  log?: string): number | undefined {
  const delayMs = typeof given === "number" ? given : checkedPlain(owner, given).delayMs;
  if (delayMs === undefined) return undefined;
  validate(log, "delayMs needs a consumer of a named log: omit it");
  return durationMs("delayMs", delayMs, 0, MAX_DELAY_MS) || (owner === "giveBack" ? undefined : 1);
}

export function released(delay: number | ReleaseOptions = {}, log?: string): Ending {
  return { ...RELEASED, delayMs: delayOf("release", delay, log) };
}

export function givenBack(delay: number | ReleaseOptions = {}, log?: string): Ending {
  return { ...INTERRUPTED, delayMs: delayOf("giveBack", delay, log) };
}

export function failed(reason: unknown, options: FailOptions = {}, log?: string): Ending {
  validate(typeof reason === "string" || isError(reason),
    `reason is ${typeOf(reason)}: pass a string or an Error`);
  const { retry = true } = checkedPlain("fail", options), delayMs = delayOf("fail", options, log);
  return { ...RELEASED, delayMs, reason: reasonOf(reason), noRetry: !retry || undefined };
}
