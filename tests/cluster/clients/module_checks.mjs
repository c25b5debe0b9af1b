// Checks the parts of client/node that the conformance tests cannot reach.
import assert from "node:assert/strict";
import { inspect } from "node:util";
import { Client, put, SessionTakenOver } from "replog";

const endpoints = process.argv[2];
const invalid = { name: "ReplogError", status: "INVALID_ARGUMENT", outcome: "not-applied" };
for (const options of [{ window: 1025 }, { timeoutMs: NaN }, { token: "t" }, { tls: { ca: "/" } }])
  assert.throws(() => new Client(endpoints, options), invalid);
const client = new Client(endpoints, { window: 8, windowBytes: 40, sessionName: "checks" });

// Mistakes that only TypeScript would notice are rejected, not ignored.
const guard = { key: "k", seq: 1n };
for (const [message, mistake] of [
  [/no option session_name/, () => new Client(endpoints, { session_name: "a" })],
  [/no option caFile/, () => new Client(endpoints, { tls: { caFile: "a" } })],
  [/endpoints must be/, () => new Client({ endpoints })],
  [/writes must be an array/, () => client.append(put("k", "v"), put("l", "v"))],
  [/no option condition:/, () => client.append([put("k", "v")], { condition: [guard] })],
  [/must be an object/, () => client.append([put("k", "v")], [guard])],
  [/conditions must be/, () => client.append([put("k", "v")], { conditions: guard })],
  [/no seq/, () => client.append([put("k", "v")], { conditions: [{ key: "k" }] })],
  [/ack is ALL/, () => client.append([put("k", "v")], { ack: "ALL" })],
  [/limit is 0/, () => client.scan({ limit: 0 })],
  [/count is 1.5/, () => client.read({ count: 1.5 })],
  [/"http:..\.{3}@a:1"/, () => new Client("http://user:secret@a:1")],
  [/content of a PEM/, () => new Client(endpoints, { tls: { key: Buffer.from("-----BEGIN") } })],
  [/content of a PEM/, () => new Client(endpoints, { tls: { key: btoa("-".repeat(64)) } })],
  [/no option timeoutMs/, () => client.get("k", { timeoutMs: 1 })],
  [/must be an object/, () => client.scan("prefix/")],
  [/no option nextSeq/, () => client.read(client.read().position)],
  [/no option fromSeq/, () => client.createConsumer("c", { fromSeq: 1n })],
  [/must be an object/, () => client.commitPosition("c", { nextSeq: 1n }, true)],
]) await assert.rejects(async () => mistake(), { ...invalid, message });

const withToken = new Client(endpoints, { tls: {}, token: "secret" });
assert.doesNotMatch(inspect([withToken, withToken.read(), withToken.scan()],
  { depth: null, showHidden: true }), /secret/);

// 64-bit numbers are exact in both directions.
const holdLimitBytes = 2n ** 64n - 3n;
const consumer = await client.createConsumer("c", { hold: true, holdLimitBytes });
assert.equal(consumer.holdLimitBytes, holdLimitBytes);
for (const clusterId of [2 ** 60, -1n, 2n ** 64n])
  assert.throws(() => client.read({ clusterId }), invalid);

// Appends beyond the window are copied and keep their order. flush waits for their handlers.
const reused = new Uint8Array(1), seqs = [], values = [];
for (; reused[0] < 30; reused[0]++)
  client.append([put("ä", reused)]).then(({ firstSeq }) => seqs.push(firstSeq));
await client.flush();
assert.equal(seqs.length, 30);

// A second loop continues after `break`.
const reader = client.read({ prefix: Buffer.from("ä"), toSeq: seqs.at(-1), follow: true });
for await (const { value } of reader) if (values.push(value[0]) === 7) break;
for await (const { value } of reader) values.push(value[0]);
assert.deepEqual(values, [...seqs.keys()]);

// A consumer passes records without its prefix, and close ends a waiting loop.
const rare = client.read({ consumer: "c", prefix: "rare", follow: true });
const waiting = rare[Symbol.asyncIterator]().next();
while ((await client.listConsumers())[0].nextSeq <= seqs.at(-1)) continue;
await rare.close();
assert.ok((await waiting).done);

const successor = new Client([endpoints], { sessionName: "checks", fixedEndpoints: true });
await successor.append([put("empty", "")]);
assert.deepEqual((await client.get("empty")).value, Buffer.alloc(0));
await assert.rejects(client.append([put("k", "v")]), SessionTakenOver);
client.close();

// close cancels all calls.
const cancelled = { status: "CANCELLED", outcome: "not-applied" };
const calls = [
  assert.rejects(successor.append([put("k", "v")]), { ...cancelled, outcome: "unknown" }),
  assert.rejects(successor.get("k"), cancelled),
  assert.rejects(successor.read()[Symbol.asyncIterator]().next(), cancelled),
];
successor.close();
await Promise.all(calls);
await assert.rejects(successor.append([put("k", "v")]), cancelled);
