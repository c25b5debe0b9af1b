/** Decodes the usual records of a ReadReply, for which protobufjs makes many objects. */
import { EMPTY, ReceivedRecord } from "./record.js";

// A tag has the number of a field, and its wire type.
const RECORDS = (1 << 3) | 2;
const SEQ = 1 << 3, TERM = 2 << 3, OP = 3 << 3, KEY = (4 << 3) | 2, VALUE = (5 << 3) | 2;
const TIME_US = (10 << 3) | 1, ENDS_BATCH = 11 << 3, OFFSET = 15 << 3;
const PUT = 1, DELETE = 2;

class Cursor {
  /** Beyond the end of the data after a failure. */
  at = 0;
  /** The end of the present message. */
  end = 0;
  readonly #view: DataView;

  constructor(readonly data: Buffer) {
    this.#view = new DataView(data.buffer, data.byteOffset, data.length);
  }

  /** Passes the next tag and returns true, if it is this one. */
  take(tag: number): boolean {
    if (this.at >= this.end || this.data[this.at] !== tag) return false;
    this.at++;
    return true;
  }

  /** Fails for more than 7 bytes, which a number might round. */
  varint(): number {
    for (let value = 0, factor = 1; factor < 2 ** 49 && this.at < this.end; factor *= 128) {
      const byte = this.data[this.at++];
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    this.at = Infinity;
    return 0;
  }

  bytes(): Buffer {
    const length = this.varint();
    return this.data.subarray(this.at, (this.at += length));
  }

  fixed64(): bigint {
    return (this.at += 8) > this.end ? 0n : this.#view.getBigUint64(this.at - 8, true);
  }
}

/** Returns the next field, if it is a record with only the usual fields, in their order. */
function nextRecord(c: Cursor): ReceivedRecord | undefined {
  c.end = c.data.length;
  if (!c.take(RECORDS)) return undefined;
  c.end = c.varint() + c.at;
  if (c.end > c.data.length) return undefined;
  const seq = c.take(SEQ) ? c.varint() : 0;
  if (c.take(TERM)) c.varint();
  const op = c.take(OP) && c.varint();
  const key = c.take(KEY) ? c.bytes() : EMPTY, value = c.take(VALUE) ? c.bytes() : EMPTY;
  const timeUs = c.take(TIME_US) ? c.fixed64() : 0n;
  const endsBatch = c.take(ENDS_BATCH) ? c.varint() : 0;
  const offset = c.take(OFFSET) ? c.varint() : undefined;
  if (c.at !== c.end || (op !== PUT && op !== DELETE) || endsBatch > 1) return undefined;
  return new ReceivedRecord(
    BigInt(seq), op === PUT ? "PUT" : "DELETE", key, value, timeUs, !!endsBatch, offset);
}

/** Returns the usual records at the beginning of a reply, and the rest. Accepts any bytes. */
export function takePlainRecords(reply: Buffer): { records: ReceivedRecord[]; rest: Buffer } {
  const cursor = new Cursor(reply), records = [];
  for (;;) {
    const { at } = cursor, record = nextRecord(cursor);
    if (!record) return { records, rest: reply.subarray(at) };
    records.push(record);
  }
}
