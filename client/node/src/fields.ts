/** Encodes the repeated fields of an AppendRequest, for which protobufjs makes many objects. */
import type { Bytes } from "./types.js";

// A tag has the number of a field, and its wire type.
const RECORDS = (6 << 3) | 2, BUNDLE = (13 << 3) | 2;
const OP = 1 << 3, KEY = (2 << 3) | 2, VALUE = (3 << 3) | 2;
const PUT = 1, DELETE = 2;
const OP_BYTES = 2;
const SHORT_BYTES = 32; // up to here, a loop copies a string faster than a call into Node

/** A valid write, with the sizes of its key and value. */
export interface SizedWrite {
  isDelete: boolean;
  key: Bytes;
  keyBytes: number;
  value: Bytes;
  valueBytes: number;
  /** Its further fields, encoded, and their share of the limit of a batch. */
  extras: { fields: Uint8Array; countedBytes: number } | undefined;
}

/** Returns the size of a field, with its tag and length. The content must be below 256 MiB. */
export function fieldBytes(contentBytes: number): number {
  return contentBytes
    + (contentBytes < 2 ** 7 ? 2 : contentBytes < 2 ** 14 ? 3 : contentBytes < 2 ** 21 ? 4 : 5);
}

function writeHead(target: Buffer, at: number, tag: number, length: number): number {
  target[at++] = tag;
  for (; length > 127; length >>>= 7) target[at++] = length | 128;
  target[at++] = length;
  return at;
}

function writeField(target: Buffer, at: number, tag: number, data: Bytes, length: number): number {
  at = writeHead(target, at, tag, length);
  if (!length) return at;
  if (typeof data !== "string") target.set(data, at);
  else if (length > SHORT_BYTES || length !== data.length) target.write(data, at, length);
  else for (let i = 0; i < length; i++) target[at + i] = data.charCodeAt(i);
  return at + length;
}

function innerBytes({ keyBytes, valueBytes, extras }: SizedWrite): number {
  return OP_BYTES + fieldBytes(keyBytes) + fieldBytes(valueBytes) + (extras?.fields.length ?? 0);
}

/** Returns the size of an encoded write. The limit of a batch counts more only for extras. */
export function recordBytes(write: SizedWrite): number {
  return fieldBytes(innerBytes(write));
}

/** Writes one of the field `records`, and returns its end. It needs `recordBytes` of space. */
export function writeRecord(target: Buffer, at: number, write: SizedWrite): number {
  at = writeHead(target, at, RECORDS, innerBytes(write));
  target[at++] = OP;
  target[at++] = write.isDelete ? DELETE : PUT;
  at = writeField(target, at, KEY, write.key, write.keyBytes);
  at = writeField(target, at, VALUE, write.value, write.valueBytes);
  if (!write.extras) return at;
  target.set(write.extras.fields, at);
  return at + write.extras.fields.length;
}

/** Returns the message for one append, or the bundle for several. `header` has the session. */
export function encodeMessage(header: Buffer, bodies: Buffer[]): Buffer {
  if (bodies.length === 1) return Buffer.concat([header, bodies[0]]);
  let at = header.length;
  const message = Buffer.allocUnsafe(bodies.reduce((sum, b) => sum + fieldBytes(b.length), at));
  message.set(header);
  for (const body of bodies) at = writeField(message, at, BUNDLE, body, body.length);
  return message;
}
