// Checks client/node against a scripted member, for failures that are slow to cause in a cluster.
import assert from "node:assert/strict";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";
import { Client, put } from "replog";

const { FAILED_PRECONDITION, RESOURCE_EXHAUSTED, UNAVAILABLE } = grpc.status;
const fail = (call, code, metadata) => call.emit("error", { code, details: "scripted", metadata });
const notApplied = grpc.Metadata.fromHttp2Headers({ "replog-outcome": "not-applied" });
let sessions = 0, keys = [], failures = [], isLeader = true, trailer = notApplied, onRead;

const server = new grpc.Server();
server.addService(loader.loadSync(process.argv[2])["replog.v1.Log"], {
  OpenSession: (_, reply) => reply(null, { session: ++sessions, clusterId: 1 }),
  AppendStream: (call) => call.on("data", ({ session, sequence, records }) => {
    keys.push(`${records[0].key}`);
    const code = keys.at(-1) !== "small" && failures.shift();
    if (code) return fail(call, code, trailer);
    if (!isLeader && call.metadata.get("replog-forward")[0] === "no") {
      const hint = grpc.Metadata.fromHttp2Headers({ "replog-leader": "2 127.0.0.1:1" });
      return fail(call, UNAVAILABLE, hint);
    }
    call.write({ sequence, firstSeq: session, lastSeq: sequence });
  }),
  Read: (call) => onRead(call),
  Scan: (call) => call.write({ pairs: [{ seq: 1 }] }, () => fail(call, UNAVAILABLE)),
});
const bind = promisify(server.bindAsync.bind(server));
const port = await bind("127.0.0.1:0", grpc.ServerCredentials.createInsecure());
const client = new Client(`127.0.0.1:${port}`, { timeoutMs: 20000 });

/** Appends while the member fails with these codes. Returns "SESSION/NUMBER" or the error. */
function append(...codes) {
  failures = codes;
  return client.append([put("k", "v")])
    .then((r) => `${r.firstSeq}/${r.lastSeq}`, (error) => `${error.status} ${error.outcome}`);
}

assert.equal(await append(RESOURCE_EXHAUSTED, RESOURCE_EXHAUSTED), "1/1", "a full disk");
assert.equal(await append(FAILED_PRECONDITION), "2/1", "an evicted session");
assert.equal(await append(UNAVAILABLE, FAILED_PRECONDITION), "FAILED_PRECONDITION unknown");
assert.equal(await append(UNAVAILABLE, grpc.status.PERMISSION_DENIED), "PERMISSION_DENIED unknown");
assert.equal(await append(), "4/1", "a number that may be in the log is not used again");
isLeader = false;
assert.equal(await append(), "4/2", "a member forwards to an unreachable leader");
const codes = [...Array(50).fill(grpc.status.OK), grpc.status.INVALID_ARGUMENT];
assert.deepEqual((await Promise.all(codes.map(() => append(...codes)))).slice(-2),
  ["4/52", "INVALID_ARGUMENT not-applied"], "no reply before a refusal is dropped");

[keys, failures] = [[], [UNAVAILABLE]];
const key = Buffer.from("a"), writes = [put(key, "v")], retried = client.append(writes);
key.write("b");
writes[0] = put("c", "v");
await retried;
assert.deepEqual(keys, ["a", "a"], "a retry has the original records");

// Without a session, only a certain refusal is repeated.
const leaderAppend = () => client.append([put("l", "v")], { ack: "leader" });
[keys, failures, trailer] = [[], [UNAVAILABLE], undefined];
await assert.rejects(leaderAppend(), { status: "UNAVAILABLE", outcome: "unknown" });
assert.deepEqual(keys, ["l"]);
[keys, failures, trailer] = [[], [UNAVAILABLE], notApplied];
await Promise.all([leaderAppend(), leaderAppend()]);
assert.deepEqual(keys, ["l", "l", "l"]);

// A proxy that never passes an append delays later ones only until its deadline.
[failures, trailer] = [Array(1000).fill(grpc.status.UNKNOWN), undefined];
await assert.rejects(client.append([put("large", "v")], { timeoutMs: 1000 }),
  { status: "DEADLINE_EXCEEDED", outcome: "unknown" });
assert.equal((await client.append([put("small", "v")])).firstSeq, 5n, "the session");
failures = [];

// An append waits for the position of a reader. A failure to get it reaches the loop.
const asked = new Promise((resolve) => (onRead = resolve));
const reader = client.read({ fromEnd: true }), held = client.append([put("held", "v")]);
const read = await asked;
await client.scan()[Symbol.asyncIterator]().next(); // the append could have arrived before this
assert.ok(!keys.includes("held"));
fail(read, grpc.status.PERMISSION_DENIED);
await held;
await assert.rejects(reader[Symbol.asyncIterator]().next(), { status: "PERMISSION_DENIED" });

const pairs = client.scan()[Symbol.asyncIterator]();
await pairs.next();
await assert.rejects(pairs.next(), { status: "UNAVAILABLE", message: /start again/ });
client.close();
server.forceShutdown();
