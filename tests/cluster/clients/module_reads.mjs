// Checks what only client/node offers to readers: module_reads.mjs ENDPOINTS TRUNCATED_TIME_US
import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, put } from "replog";

const client = new Client(process.argv[2], { timeoutMs: 60000 });
async function keysOf(reader) {
  const keys = [];
  for await (const { key } of reader) keys.push(`${key}`);
  return keys;
}

const warned = once(process, "warning");
const late = client.read({ sinceUs: BigInt(process.argv[3]) });
assert.deepEqual(await keysOf(late), ["kept"]);
assert.equal((await warned)[0].code, "REPLOG_TRUNCATED");
assert.ok(late.truncatedBeforeUs > BigInt(process.argv[3]));

// Appends wait for the position of a reader, although the program does not.
for (const ack of ["leader", "quorum", "all"]) {
  await client.append([put("before", "")], { ack: ack === "leader" ? "quorum" : ack });
  const reader = client.read({ fromEnd: true, follow: true, count: 1 });
  await client.append([put(ack, "")], { ack });
  await client.append([put("after", "")]);
  assert.deepEqual(await keysOf(reader), [ack]);
}

// A seek takes effect after the batch, and the commit of an earlier record does not undo it.
const { firstSeq } = await client.append([put("a", ""), put("b", "")]);
await client.createConsumer("c", { nextSeq: firstSeq });
const reader = client.read({ consumer: "c" }), loop = reader[Symbol.asyncIterator]();
const next = async () => `${(await loop.next()).value.key}`;
assert.equal(await next(), "a");
await client.commitPosition("c", { nextSeq: firstSeq }, { seek: true });
reader.commit();
await client.append([put("c", "")]); // its reply follows that of the commit
await client.listConsumers();
assert.deepEqual([await next(), await next(), reader.seeks], ["b", "a", 1]);
reader.commit(firstSeq + 2n);
await reader.close();
assert.equal((await client.listConsumers())[0].nextSeq, firstSeq);
client.close();
