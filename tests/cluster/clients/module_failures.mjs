// Checks client/node against a scripted member, for failures that are slow to cause in a cluster.
import assert from "node:assert/strict";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";
import { Client, put } from "replog";

const { FAILED_PRECONDITION, RESOURCE_EXHAUSTED, UNAVAILABLE } = grpc.status;
const fail = (call, code, metadata) => call.emit("error", { code, details: "scripted", metadata });
const notApplied = grpc.Metadata.fromHttp2Headers({ "replog-outcome": "not-applied" });
let sessions = 0, keys = [], failures = [], isLeader = true;

const server = new grpc.Server();
server.addService(loader.loadSync(process.argv[2])["replog.v1.Log"], {
  OpenSession: (_, reply) => reply(null, { session: ++sessions }),
  AppendStream: (call) => call.on("data", ({ session, sequence, records }) => {
    keys.push(`${records[0].key}`);
    const code = failures.shift();
    if (code) return fail(call, code, notApplied);
    if (!isLeader && call.metadata.get("replog-forward")[0] === "no") {
      const hint = grpc.Metadata.fromHttp2Headers({ "replog-leader": "2 127.0.0.1:1" });
      return fail(call, UNAVAILABLE, hint);
    }
    call.write({ sequence, firstSeq: session, lastSeq: sequence });
  }),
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

const pairs = client.scan()[Symbol.asyncIterator]();
await pairs.next();
await assert.rejects(pairs.next(), { status: "UNAVAILABLE", message: /start again/ });
client.close();
server.forceShutdown();
