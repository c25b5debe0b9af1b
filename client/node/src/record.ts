/** The records that readers and workers return. */
import type { Long } from "protobufjs/light";
import type { Header, ReadRecord, RecordExtras } from "./types.js";

/** A Record as protobufjs decodes it. Missing fields have defaults from its prototype. */
export interface RawRecord {
  seq: Long;
  op: number;
  key: Buffer;
  value: Buffer;
  timeUs: Long;
  endsBatch: boolean;
  offset: Long;
  headers: { name: string; value: Buffer; nullValue: boolean }[];
  eventTimeMs: Long;
  ttlMs: Long;
}

export const EMPTY = Buffer.alloc(0);
const scratch = new DataView(new ArrayBuffer(8));

/** Returns the 64 bits as an unsigned number. */
export function toBigint({ low, high }: Long): bigint {
  scratch.setInt32(0, high);
  scratch.setInt32(4, low);
  return scratch.getBigUint64(0);
}

const toBuffer = (data: Buffer) => (data.length ? data : EMPTY); // a missing field is a plain array

/** Lets a program assign a property of its own that has the name of a getter in the class. */
export function allowShadowing({ prototype }: { prototype: RecordExtras }): void {
  for (const name of ["offset", "headers", "eventTimeMs", "ttlMs"]) {
    Object.defineProperty(prototype, name, {
      set(value: unknown) {
        Object.defineProperty(this, name,
          { value, writable: true, enumerable: true, configurable: true });
      },
    });
  }
}

/**
 * The extras are getters. Programs convert the bigints of a record, and pass the rest to
 * JSON.stringify, which would throw for a further one.
 */
export class ReceivedRecord implements ReadRecord {
  #offset?: number | bigint;
  readonly #raw?: RawRecord; // only if it may have further extras

  constructor(public seq: bigint, public op: ReadRecord["op"], public key: Buffer,
    public value: Buffer, public timeUs: bigint, public endsBatch: boolean,
    offset?: number | bigint, raw?: RawRecord) {
    this.#offset = offset;
    this.#raw = raw;
  }

  static from(raw: RawRecord, op: ReadRecord["op"]): ReceivedRecord {
    const offset = Object.hasOwn(raw, "offset") ? toBigint(raw.offset) : undefined;
    return new ReceivedRecord(toBigint(raw.seq), op, toBuffer(raw.key), toBuffer(raw.value),
      toBigint(raw.timeUs), raw.endsBatch, offset, raw);
  }

  /** Restores the offsets that a reply without markers omits: see Record.offset in replog.proto. */
  static completeOffsets(records: ReceivedRecord[]): void {
    if (records.length < 2 || records[records.length - 1].#offset !== undefined) return;
    const { offset, seq } = records[0];
    if (offset === undefined) return;
    for (const record of records) record.#offset = offset + record.seq - seq;
  }

  get offset(): bigint | undefined {
    return this.#offset === undefined ? undefined : BigInt(this.#offset);
  }

  get headers(): readonly Header[] {
    return this.#raw?.headers.map((h) => [h.name, h.nullValue ? null : toBuffer(h.value)]) ?? [];
  }

  header(name: string): Buffer | null | undefined {
    const last = this.#raw?.headers.filter((h) => h.name === name).pop();
    return last && (last.nullValue ? null : toBuffer(last.value));
  }

  get eventTimeMs(): bigint | undefined {
    if (!this.#raw || !Object.hasOwn(this.#raw, "eventTimeMs")) return undefined;
    return BigInt.asIntN(64, toBigint(this.#raw.eventTimeMs));
  }

  get ttlMs(): number | undefined {
    return (this.#raw && Number(toBigint(this.#raw.ttlMs))) || undefined;
  }
}
allowShadowing(ReceivedRecord);
