/** Converts the settings of consumers between options and messages. */
import { typeOf, validate, validateRange } from "./errors.js";
import { durationMs } from "./options.js";
import type { NameOf } from "./routes.js";
import type { Consumer, JobSettings, ListedConsumer } from "./types.js";
import type { RawConsumer } from "./wire.js";

const MIN_LEASE_MS = 100;
const MAX_LEASE_MS = 12 * 3600 * 1000;
const MAX_ATTEMPTS = 1000000;
const MAX_BACKOFF_STEPS = 16;
const WEEK_MS = 7 * 24 * 3600 * 1000;

function backoffOf(given: readonly number[]): { delaysMs: number[] } {
  validate(Array.isArray(given), `backoffMs is ${typeOf(given)}: pass an array of numbers`);
  validate(given.length <= MAX_BACKOFF_STEPS,
    `backoffMs has ${given.length} delays, limit ${MAX_BACKOFF_STEPS}: the last one repeats`);
  return { delaysMs: Array.from(given, (ms, i) => durationMs(`backoffMs[${i}]`, ms, 0, WEEK_MS)) };
}

/** Returns the fields of a request. Only a change has empty ones, which restore the defaults. */
export function settingsOf(given: JobSettings, nameOf: NameOf, isChange: boolean) {
  const { leaseMs, attempts, timeLimitMs, backoffMs, deadLetter: log } = given;
  if (!isChange || leaseMs !== 0) validateRange("leaseMs", leaseMs, MIN_LEASE_MS, MAX_LEASE_MS);
  if (!isChange || attempts !== 0) validateRange("attempts", attempts, 1, MAX_ATTEMPTS);
  if (timeLimitMs !== 0) validateRange("timeLimitMs", timeLimitMs, MIN_LEASE_MS, WEEK_MS);
  const backoff = backoffMs === undefined ? backoffMs : backoffOf(backoffMs);
  const deadLetter = log === undefined || log === "" ? log : nameOf(log);
  if (isChange) return { leaseMs, attempts, timeLimitMs, backoff, deadLetter };
  return {
    leaseMs, attempts, timeLimitMs: timeLimitMs || undefined,
    backoff: backoffMs?.length ? backoff : undefined, deadLetter: deadLetter || undefined,
  };
}

/** Omits the policies of jobs unless they are used: programs compare whole consumers. */
export function toListed(raw: RawConsumer): ListedConsumer {
  const { timeLimitMs, backoff, deadLetter, paused, ...consumer } = raw;
  const backoffMs = backoff?.delaysMs.length && backoff.delaysMs;
  const used = Object.entries({ timeLimitMs, backoffMs, deadLetter, paused }).filter(([, v]) => v);
  if (consumer.jobs) Object.defineProperty(consumer.jobs, "deadLetters", { enumerable: false });
  return { ...consumer, ...Object.fromEntries(used) };
}

/** Also omits the lag and the jobs, which members only report in a list. */
export function toConsumer(raw: RawConsumer): Consumer {
  const { lag: _, jobs: __, ...consumer } = toListed(raw);
  return consumer;
}
