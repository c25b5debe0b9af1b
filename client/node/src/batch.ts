import { invalid, shown, validate } from "./errors.js";
import { recordBytes, type SizedWrite, writeRecord } from "./fields.js";
import type { Ack, Bytes, Condition, Write } from "./types.js";
import { bytes, encode, type JobLease, sizeOf, validateUint64 } from "./wire.js";

const MAX_VALUE_BYTES = 2 ** 20;
export const MAX_BATCH_BYTES = 3 * 2 ** 20;
export const MAX_WRITES = 65535;
const MAX_CONDITIONS = 64;
const RECORD_OVERHEAD_BYTES = 8;

/** Returns a write that sets a key. With an empty key, the record is not added to the store. */
export function put(key: Bytes, value: Bytes): Write {
  return { op: "PUT", key, value };
}

/** Returns a write that deletes a key. */
export function del(key: Bytes): Write {
  return { op: "DELETE", key, value: "" };
}

/** Validates a write, and measures it. */
export function sized(isDelete: boolean, key: Bytes, value: Bytes): SizedWrite {
  const keyBytes = sizeOf("key", key), valueBytes = sizeOf("value", value, MAX_VALUE_BYTES);
  // A refusal by the server could end a named session: it proves nothing about earlier attempts.
  validate(!isDelete || (keyBytes && !valueBytes), "a delete needs a key, and has no value");
  return { isDelete, key, keyBytes, value, valueBytes };
}

function checkedCondition(condition: Condition) {
  const { key, seq } = condition ?? {};
  validate(seq !== undefined, "condition has no seq: pass that of get(), or 0n for a new key");
  validateUint64({ seq });
  return { key: bytes("key", key), seq };
}

function validateAmount(amount: number, unit: string, limit: number): void {
  if (amount > limit) throw invalid(`batch has ${amount} ${unit}, limit ${limit}: split it`);
}

/** Encodes the batches of one log, as AppendRequests without the fields of the session. */
export class BatchEncoder {
  readonly #plainHeads: { [A in Ack]?: Buffer } = {};

  constructor(readonly log?: string) {}

  /** Validates and encodes a batch. */
  encode(
    writes: readonly Write[], required: readonly Condition[], ack: Ack, job?: JobLease,
  ): Buffer {
    if (ack !== "quorum" && ack !== "leader" && ack !== "all")
      throw invalid(`ack is ${shown(ack, "string")}: choose "leader", "quorum" or "all"`);
    validate(writes.length, "batch is empty: add a put or a del");
    validate(Array.isArray(required), "conditions must be an array: pass [{ key, seq }]");
    validate(ack !== "leader" || !required.length, 'conditions need the ack "quorum" or "all"');
    validateAmount(writes.length, "writes", MAX_WRITES);
    validateAmount(required.length, "conditions", MAX_CONDITIONS);
    const records: SizedWrite[] = [];
    let countedBytes = 0, encodedBytes = 0;
    for (const write of writes) {
      const { op, key, value } = write ?? {};
      if (op !== "PUT" && op !== "DELETE")
        throw invalid(`op is ${op}: create writes with put() or del()`);
      const record = sized(op === "DELETE", key, value);
      records.push(record);
      countedBytes += record.keyBytes + record.valueBytes + RECORD_OVERHEAD_BYTES;
      encodedBytes += recordBytes(record);
    }
    const conditions = required.map(checkedCondition);
    for (const condition of conditions) countedBytes += condition.key.length;
    validateAmount(countedBytes, "bytes", MAX_BATCH_BYTES);
    const head =
      conditions.length || job ? this.#head(ack, { conditions, job }) : this.#plainHead(ack);
    const body = Buffer.allocUnsafe(head.length + encodedBytes);
    body.set(head);
    let at = head.length;
    for (const record of records) at = writeRecord(body, at, record);
    return body;
  }

  /** Returns a batch with a copy of encoded records, and the ack "quorum". */
  wrap(records: Buffer): Buffer {
    return Buffer.concat([this.#plainHead("quorum"), records]);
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
