/** Checks options at run time: a misspelled `conditions` would remove the guard. */
import { invalid, shown, typeOf, validate } from "./errors.js";
import type { DoneOptions } from "./job.js";
import type { RunOptions } from "./runner.js";
import type {
  AppendOptions, ClientOptions, ConsumerOptions, DeleteOptions, FailOptions, JobSettings,
  LogOptions, LogSettings, ProducerOptions, ReadOptions, ReleaseOptions, ScanOptions, SendOptions,
  Tls, TopicOptions, WorkOptions, WriteOptions,
} from "./types.js";

/** Returns the names of the options in T. The compiler ensures that none is missing. */
const names = <T>(all: Record<keyof T, 1>) => Object.keys(all);

const KNOWN = {
  Client: names<ClientOptions>({
    sessionName: 1, window: 1, windowBytes: 1, timeoutMs: 1, fixedEndpoints: 1, tls: 1, token: 1,
    clusterId: 1, clientId: 1,
  }),
  tls: names<Tls>({ ca: 1, cert: 1, key: 1 }),
  append: names<AppendOptions>({ ack: 1, conditions: 1, timeoutMs: 1 }),
  producer: names<ProducerOptions>({ maxBytes: 1, batchBytes: 1, timeoutMs: 1, largeValues: 1 }),
  put: names<WriteOptions>({ headers: 1, eventTimeMs: 1, ttlMs: 1, delayMs: 1, at: 1, log: 1 }),
  del: names<DeleteOptions>({ headers: 1, eventTimeMs: 1, delayMs: 1, at: 1, log: 1 }),
  send: names<SendOptions>({ headers: 1, eventTimeMs: 1, ttlMs: 1 }),
  get: ["stale"],
  getMany: ["stale"],
  scan: names<ScanOptions>({ prefix: 1, fromKey: 1, toKey: 1, stale: 1, limit: 1, reverse: 1 }),
  read: names<ReadOptions>({
    fromSeq: 1, clusterId: 1, consumer: 1, sinceUs: 1, fromEnd: 1, toSeq: 1, follow: 1, prefix: 1,
    count: 1, signal: 1, fromOffset: 1, kept: 1,
  }),
  createConsumer: names<ConsumerOptions>({
    nextSeq: 1, hold: 1, holdLimitBytes: 1, shared: 1, ordered: 1, leaseMs: 1, attempts: 1,
    timeLimitMs: 1, backoffMs: 1, deadLetter: 1,
  }),
  setConsumer: names<JobSettings>({
    leaseMs: 1, attempts: 1, timeLimitMs: 1, backoffMs: 1, deadLetter: 1,
  }),
  run: names<RunOptions>({
    concurrency: 1, batch: 1, signal: 1, graceMs: 1, handleSignals: 1, onError: 1,
  }),
  work: names<WorkOptions>({ signal: 1 }),
  done: names<DoneOptions>({ log: 1, conditions: 1, timeoutMs: 1 }),
  fail: names<FailOptions>({ delayMs: 1, retry: 1 }),
  giveBack: names<ReleaseOptions>({ delayMs: 1 }),
  release: names<ReleaseOptions>({ delayMs: 1 }),
  retryDeadLetters: ["fromSeq", "toSeq"],
  commitPosition: ["seek"],
  createLog: names<LogOptions>({
    retainMs: 1, retainBytes: 1, noKv: 1, compression: 1, maxMessageBytes: 1,
  }),
  setLog: names<LogSettings>({ retainMs: 1, retainBytes: 1, compression: 1, maxMessageBytes: 1 }),
  deleteLog: ["force"],
  create: names<TopicOptions>({ partitions: 1, settings: 1 }),
};

const FLAGS = ["fixedEndpoints", "stale", "reverse", "fromEnd", "follow", "hold", "shared",
  "ordered", "seek", "noKv", "force", "retry", "handleSignals", "kept", "largeValues"];
const TEXTS = ["sessionName", "consumer", "token"];

/** Checks the options whose values no other function checks. Allows values of a clear meaning. */
function validateType(name: string, value: unknown): void {
  if (FLAGS.includes(name)) {
    validate(typeof value !== "string" || !/^(false|0|no|off)$/i.test(value), // these are truthy
      `${name} is ${shown(value)}: pass a boolean`);
  } else if (TEXTS.includes(name)) {
    validate(!value || ["string", "number", "bigint"].includes(typeof value)
      || Buffer.isBuffer(value), `${name} is ${typeOf(value)}: pass a string`);
  } else if (name === "signal") {
    validate(value === undefined || typeof (value as AbortSignal)?.addEventListener === "function",
      `signal is ${shown(value)}: pass the property signal of an AbortController`);
  }
}

/** Returns the options, or throws INVALID_ARGUMENT unless they are an object with known names. */
export function checked<T>(owner: keyof typeof KNOWN, options: T): T {
  const known = KNOWN[owner];
  if (!options || typeof options !== "object" || Symbol.iterator in options)
    throw invalid(`options of ${owner} must be an object: pass any of { ${known.join(", ")} }`);
  for (const [name, value] of Object.entries(options)) {
    if (!known.includes(name))
      throw invalid(`${owner} has no option ${name}: use ${known.join(", ")}`);
    validateType(name, value);
  }
  return options;
}

/** Returns true for an object without a class, also from a sandbox such as Jest. */
export function isPlainObject(value: unknown): boolean {
  return !!value && !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value);
}

/** Works like `checked`, but also rejects a Date or a log, which look like empty options. */
export function checkedPlain<T>(owner: keyof typeof KNOWN, options: T): T {
  if (isPlainObject(options)) return checked(owner, options);
  throw invalid(
    `options of ${owner} are ${typeOf(options)}: pass any of { ${KNOWN[owner].join(", ")} }`);
}

/** Returns a duration, rounded up, or throws INVALID_ARGUMENT. */
export function durationMs(name: string, value: number, minMs: number, maxMs: number): number {
  if (typeof value === "number" && value >= 0 && Math.ceil(value) >= minMs && value <= maxMs)
    return Math.ceil(value);
  throw invalid(
    `${name} is ${shown(value, "number")}: pass a number from ${minMs} to ${maxMs}, or omit it`);
}
