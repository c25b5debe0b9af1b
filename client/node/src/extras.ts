/** Copies, validates and encodes the options of a write. */
import { isDate, isUint8Array } from "node:util/types";
import { invalid, shown, typeOf, validate } from "./errors.js";
import type { SizedWrite } from "./fields.js";
import { durationMs, isPlainObject } from "./options.js";
import type { GivenHeaders, SendOptions, WriteOptions } from "./types.js";
import { bytes, encodeWrite, sizeOf } from "./wire.js";

const MAX_HEADERS = 1024;
const MAX_HEADER_NAME_BYTES = 1024;
const MAX_HEADERS_BYTES = 65536;
const HEADER_OVERHEAD_BYTES = 6, HEADERS_OVERHEAD_BYTES = 4, NUMBER_BYTES = 8;
const MAX_DELAY_MS = 3660 * 24 * 3600 * 1000;
const MAX_DUE_MS = Date.UTC(10000, 0) - 1;

/** Where and when a write enters a log. A missing field means: as the request, and at once. */
export interface Route {
  log?: string;
  delayMs?: number;
  atMs?: number;
}

/** Returns a copy of a Uint8Array, and any other value itself. */
export const copyOf = <T>(data: T): T | Buffer => (isUint8Array(data) ? Buffer.from(data) : data);

function copyOfHeaders(given: GivenHeaders): GivenHeaders {
  const isIterable = typeof given === "object" && Symbol.iterator in given;
  if (isIterable ? "next" in given : !isPlainObject(given)) return given;
  const pairs = [];
  for (const pair of pairsOf(given))
    if (pairs.push(Array.isArray(pair) ? pair.map(copyOf) : pair) > MAX_HEADERS) break;
  return pairs as GivenHeaders;
}

/** Returns options that no later change affects. Invalid ones remain, for the append to reject. */
export function copyOfOptions(given: WriteOptions): WriteOptions {
  const options = { ...given };
  if (isDate(options.at)) options.at = new Date(options.at.getTime());
  if (options.headers) options.headers = copyOfHeaders(options.headers);
  return options;
}

/** Returns the time of a route. */
export function timeOf({ delayMs: given = 0, at }: WriteOptions): Route {
  const delayMs = durationMs("delayMs", given, 0, MAX_DELAY_MS) || undefined;
  if (at === undefined) return { delayMs };
  validate(!delayMs, "a write has both delayMs and at: remove one");
  validate(!(isDate(at) && at.getTime() < 1e10 && at.getTime() > Date.now() / 1000),
    "at lies in 1970, but in the future as seconds: pass new Date(seconds * 1000)");
  if (isDate(at) && at.getTime() <= MAX_DUE_MS) return { atMs: Math.max(at.getTime(), 1) };
  throw invalid(`at is ${isDate(at) ? at.toUTCString() : shown(at)}: pass a Date before the year `
    + "10000");
}

function eventTimeOf(given: SendOptions["eventTimeMs"]): number | bigint | undefined {
  if (given === undefined || Number.isSafeInteger(given)) return given;
  if (typeof given === "bigint" && given === BigInt.asIntN(64, given)) return given;
  throw invalid(`eventTimeMs is ${shown(given)}: pass a safe integer such as Date.now(), or a `
    + "bigint from -(2n ** 63n) to 2n ** 63n - 1n");
}

function pairsOf(headers: GivenHeaders): Iterable<unknown> {
  if (headers && typeof headers === "object" && Symbol.iterator in headers) {
    // A second append of the same write would find an iterator empty.
    validate(!("next" in headers), "headers are an iterator: pass [...headers]");
    return headers;
  }
  if (isPlainObject(headers)) return Object.entries(headers);
  throw invalid(`headers are ${typeOf(headers)}: pass { name: value }, a Map, or [[name, value]]`);
}

/** Returns the Header messages, and their share of the limit of a batch. */
function headersOf(given: GivenHeaders): { headers: object[]; sizeBytes: number } {
  const headers = [];
  let sizeBytes = 0;
  for (const pair of pairsOf(given)) {
    validate(Array.isArray(pair) && pair.length === 2, "a header is no pair: pass [name, value]");
    const [name, data] = pair;
    if (typeof name !== "string" || /\p{Surrogate}/u.test(name))
      throw invalid(`name of a header is ${shown(name)}: pass a string without lone surrogates`);
    sizeBytes += sizeOf("name of a header", name, MAX_HEADER_NAME_BYTES) + HEADER_OVERHEAD_BYTES;
    const value = data === null ? null : bytes("value of a header", data);
    sizeBytes += value?.length ?? 0;
    if (headers.push(value ? { name, value } : { name, nullValue: true }) > MAX_HEADERS)
      throw invalid(`a write has more than ${MAX_HEADERS} headers: move some into its value`);
    if (sizeBytes > MAX_HEADERS_BYTES) {
      throw invalid(`headers of a write have at least ${sizeBytes} bytes, limit `
        + `${MAX_HEADERS_BYTES}: move some into its value`);
    }
  }
  return { headers, sizeBytes: sizeBytes && sizeBytes + HEADERS_OVERHEAD_BYTES };
}

/** Sets `write.extras`, unless the options and the route have no effect. */
export function addExtras(
  write: SizedWrite, options: SendOptions, isNamed: boolean, { log, delayMs, atMs }: Route = {},
): void {
  const { headers: given = [], ttlMs: ttl } = options, { headers, sizeBytes } = headersOf(given);
  const eventTimeMs = eventTimeOf(options.eventTimeMs);
  const ttlMs = ttl === undefined ? ttl : durationMs("ttlMs", ttl, 1, MAX_DELAY_MS);
  validate(!ttlMs || (write.keyBytes && !write.isDelete),
    "ttlMs needs a put with a key: other records end by the retention of their log");
  const countedBytes =
    sizeBytes + (eventTimeMs === undefined ? 0 : NUMBER_BYTES) + (ttlMs ? NUMBER_BYTES : 0);
  if (!(countedBytes || log || delayMs || atMs)) return;
  validate(isNamed,
    "headers, eventTimeMs, ttlMs, delayMs and at need a named log: use client.log(name)");
  const fields = encodeWrite({ headers, eventTimeMs, ttlMs, log, delayMs, atMs });
  write.extras = { fields, countedBytes };
}
