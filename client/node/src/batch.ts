import { invalid, shown, validate } from "./errors.js";
import { addExtras, copyOf, copyOfOptions } from "./extras.js";
import { recordBytes, type SizedWrite, writeRecord } from "./fields.js";
import { checkedPlain } from "./options.js";
import { type NameOf, Routes } from "./routes.js";
import type { Ack, Bytes, Condition, DeleteOptions, Write, WriteOptions } from "./types.js";
import type { Submission } from "./window.js";
import { bytes, encode, type JobLease, sizeOf, validateUint64 } from "./wire.js";

export const MAX_VALUE_BYTES = 2 ** 20;
const MAX_LARGE_VALUE_BYTES = 10 * 2 ** 20;
const MAX_LARGE_BATCH_BYTES = 12 * 2 ** 20; // of a batch with such a value
export const MAX_BATCH_BYTES = 3 * 2 ** 20;
export const MAX_WRITES = 65535;
const MAX_CONDITIONS = 64;
const MAX_PARTS = 64;
const MAX_BODY_BYTES = 4 * 2 ** 20 - 1024; // leaves space for the fields of the session
const RECORD_OVERHEAD_BYTES = 8;

/** An encoded batch. */
export type Encoded = Pick<Submission, "body" | "log">;

/**
 * Returns a write that sets a key. With an empty key, the record is not added to the store.
 * The write has copies of all arguments, as has that of `del`.
 */
export function put(key: Bytes, value: Bytes, options?: WriteOptions): Write {
  const write: Write = { op: "PUT", key: copyOf(key), value: copyOf(value) };
  if (options !== undefined) write.writeOptions = copyOfOptions(checkedPlain("put", options));
  return write;
}

/** Returns a write that deletes a key. */
export function del(key: Bytes, options?: DeleteOptions): Write;
/** Also serves as the callback in `keys.map(del)`, which passes an index. */
export function del(key: Bytes): Write;
export function del(key: Bytes, options?: DeleteOptions | number): Write {
  const write: Write = { op: "DELETE", key: copyOf(key), value: "" };
  if (options !== undefined && typeof options !== "number")
    write.writeOptions = copyOfOptions(checkedPlain("del", options));
  return write;
}

/** Validates a write, and measures it. */
export function sized(isDelete: boolean, key: Bytes, value: Bytes, takesLarge = false): SizedWrite {
  const keyBytes = sizeOf("key", key);
  const valueBytes = sizeOf("value", value, takesLarge ? MAX_LARGE_VALUE_BYTES : MAX_VALUE_BYTES);
  // A refusal by the server could end a named session: it proves nothing about earlier attempts.
  validate(!isDelete || (keyBytes && !valueBytes), "a delete needs a key, and has no value");
  return { isDelete, key, keyBytes, value, valueBytes, extras: undefined };
}

function checkedCondition(condition: Condition, routes?: Routes) {
  const { key, seq } = condition ?? {};
  validate(seq !== undefined, "condition has no seq: pass that of get(), or 0n for a new key");
  validateUint64({ seq });
  return { key: bytes("key", key), seq, log: routes?.addLog(condition.log) };
}

function validateAmount(amount: number, unit: string, limit: number): void {
  if (amount > limit) throw invalid(`batch has ${amount} ${unit}, limit ${limit}: split it`);
}

/** Encodes the batches of one log, as AppendRequests without the fields of the session. */
export class BatchEncoder {
  readonly #plainHeads: { [A in Ack]?: Buffer } = {};

  constructor(readonly log: string | undefined, readonly nameOf: NameOf) {}

  /** Validates and encodes a batch. */
  encode(
    writes: readonly Write[], required: readonly Condition[], ack: Ack, job?: JobLease,
  ): Encoded {
    if (ack !== "quorum" && ack !== "leader" && ack !== "all")
      throw invalid(`ack is ${shown(ack, "string")}: choose "leader", "quorum" or "all"`);
    validate(writes.length, "batch is empty: add a put or a del");
    validate(Array.isArray(required), "conditions must be an array: pass [{ key, seq }]");
    validate(ack !== "leader" || !required.length, 'conditions need the ack "quorum" or "all"');
    validateAmount(writes.length, "writes", MAX_WRITES);
    validateAmount(required.length, "conditions", MAX_CONDITIONS);
    const records: SizedWrite[] = [], routes = this.#routes(writes, required);
    const isNamed = !!(routes ?? this).log;
    let countedBytes = 0, encodedBytes = 0, limitBytes = MAX_BATCH_BYTES;
    for (const write of writes) {
      const { op, key, value } = write ?? {};
      if (op !== "PUT" && op !== "DELETE")
        throw invalid(`op is ${op}: create writes with put() or del()`);
      const record = sized(op === "DELETE", key, value, isNamed);
      if (record.valueBytes > MAX_VALUE_BYTES) limitBytes = MAX_LARGE_BATCH_BYTES;
      if (routes) {
        const { writeOptions = {} } = write;
        addExtras(record, writeOptions, !!routes.log, routes.addWrite(writeOptions));
        countedBytes += record.extras?.countedBytes ?? 0;
        validateAmount(countedBytes, "bytes or more", MAX_LARGE_BATCH_BYTES); // bounds the copies
      }
      records.push(record);
      countedBytes += record.keyBytes + record.valueBytes + RECORD_OVERHEAD_BYTES;
      encodedBytes += recordBytes(record);
    }
    const conditions = required.map((condition) => checkedCondition(condition, routes));
    for (const condition of conditions) countedBytes += condition.key.length;
    if (routes) {
      validateAmount(routes.parts, "parts (writes with the same log and time)", MAX_PARTS);
      validateAmount(writes.length + routes.parts - 1, "writes and further parts", MAX_WRITES);
      countedBytes += routes.countedBytes;
      validate(limitBytes === MAX_BATCH_BYTES
        || !(routes.countedBytes || writes.some((write) => write.writeOptions?.ttlMs)),
      `with timers, TTLs or several logs, a value has the limit ${MAX_VALUE_BYTES}: split it`);
    }
    validateAmount(countedBytes, "bytes", limitBytes);
    const { log } = routes ?? this;
    const head = conditions.length || job || log !== this.log
      ? this.#head(ack, { conditions, job, log }) : this.#plainHead(ack);
    validateAmount(head.length + encodedBytes, "bytes with the names of logs",
      MAX_BODY_BYTES + limitBytes - MAX_BATCH_BYTES);
    const body = Buffer.allocUnsafe(head.length + encodedBytes);
    body.set(head);
    let at = head.length;
    for (const record of records) at = writeRecord(body, at, record);
    return { body, log: routes && log ? [...routes.logs].join(" or ") : log };
  }

  /** Returns a batch with a copy of encoded records, and the ack "quorum". */
  wrap(records: Buffer): Encoded {
    return { body: Buffer.concat([this.#plainHead("quorum"), records]), log: this.log };
  }

  /** Returns undefined for a batch without options. */
  #routes(writes: readonly Write[], conditions: readonly Condition[]): Routes | undefined {
    if (writes.some((w) => w?.writeOptions) || conditions.some((c) => c?.log !== undefined))
      return new Routes(this.nameOf, this.log, writes[0]?.writeOptions?.log);
    return undefined;
  }

  /** Returns the fields other than the records. */
  #head(ack: Ack, fields?: object): Buffer {
    return encode("AppendStream",
      { ack: ack.toUpperCase(), batch: true, log: this.log, ...fields });
  }

  #plainHead(ack: Ack): Buffer {
    return (this.#plainHeads[ack] ??= this.#head(ack));
  }
}
