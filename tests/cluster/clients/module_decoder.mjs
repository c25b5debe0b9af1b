// Compares src/plain.ts of client/node with protobufjs on random replies: module_decoder.mjs SEED
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const internal = createRequire(createRequire(import.meta.url).resolve("replog"));
const { takePlainRecords } = internal("./plain.js");
const type = internal("protobufjs").Root.fromJSON(internal("./protocol.json"))
  .lookupType("replog.v1.ReadReply");

let state = Number(process.argv[2]), taken = 0;
const below = (limit) => (state = (state * 48271) % (2 ** 31 - 1)) % limit;
const times = (length, make) => Array.from({ length }, make);
const mostly = (value) => (below(8) ? value : undefined);
const number = () => mostly(2n ** BigInt(below(below(3) ? 32 : 64)) + BigInt(below(3) - 1));
const bytes = () => mostly(Buffer.from(times(below(below(8) ? 4 : 200), () => below(256))));
const record = () => ({ seq: number(), term: number(), op: mostly(1 + below(2)), key: bytes(),
  value: bytes(), timeUs: number(), endsBatch: mostly(!below(2)), offset: number(),
  ttlMs: below(16) ? undefined : 1 });
const fieldsOf = (r) => [r.seq, r.op, r.key.toString("hex"), r.value.toString("hex"), r.timeUs,
  r.endsBatch, r.offset, r.headers, r.eventTimeMs, r.ttlMs ?? 0n];

for (let i = 0; i < 20000; i++) {
  let reply = type.encode(type.fromObject({ records: times(3, record), nextSeq: 1 })).finish();
  for (let left = below(3); left; left--) reply[below(reply.length)] = below(256);
  if (!below(4)) reply = reply.subarray(0, below(reply.length));
  const { records, rest } = takePlainRecords(reply);
  const wanted = type.toObject(type.decode(reply.subarray(0, reply.length - rest.length)),
    { longs: BigInt, enums: String, defaults: true });
  assert.deepEqual(records.map(fieldsOf), wanted.records.map(fieldsOf), reply.toString("hex"));
  taken += records.length;
}
assert.ok(taken > 10000, `only ${taken} records were plain`);
