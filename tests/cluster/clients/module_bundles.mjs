// Checks the bundles of client/node against a scripted member: module_bundles.mjs PROTO
import assert from "node:assert/strict";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";
import { Client, put } from "replog";

const service = loader.loadSync(process.argv[2], { longs: Number })["replog.v1.Log"];
const { requestDeserialize, requestSerialize } = service.AppendStream;
const keyOfNumber = new Map();
let bundleBytes, bundles, fault;

/** Returns a reply for appends, whose seqs are their keys. */
function replyFor(sequence, keys) {
  const [firstSeq, lastSeq, ...furtherSeqs] = keys.flatMap((key) => [key, key]);
  return { sequence, firstSeq, lastSeq, furtherSeqs };
}

function serve(call) {
  let isFirst = true, hasFailed = false;
  call.on("end", () => call.end()).on("data", (request) => {
    if (hasFailed) return;
    const { session, sequence, bundle } = request;
    const appends = bundle?.map(requestDeserialize) ?? [request];
    const keys = appends.map(({ records }) => Number(`${records[0].key}`));
    for (const [i, key] of keys.entries()) {
      assert.equal(!session, appends[i].ack === 1, "only the ack LEADER has no session");
      assert.equal(keyOfNumber.get(sequence + i) ?? key, key, "a number has one append");
      if (session) keyOfNumber.set(sequence + i, key);
    }
    assert.ok(!bundle || (!isFirst && requestSerialize(request).length <= bundleBytes));
    hasFailed = bundle && ++bundles === 1 && fault;
    if (hasFailed) fault(call, sequence, keys);
    else call.write({ ...replyFor(sequence, keys), ...(isFirst && { bundleBytes }) });
    isFirst = false;
  });
}

const server = new grpc.Server();
server.addService(service,
  { OpenSession: (_, reply) => reply(null, { session: 1, clusterId: 1 }), AppendStream: serve });
const bind = promisify(server.bindAsync.bind(server));
const port = await bind("127.0.0.1:0", grpc.ServerCredentials.createInsecure());

/** Checks that each append gets its own result, and one number. */
async function appendAll(limitBytes, firstFault, ackOf = () => "quorum") {
  [bundleBytes, bundles, fault] = [limitBytes, 0, firstFault];
  keyOfNumber.clear();
  const client = new Client(`127.0.0.1:${port}`, { timeoutMs: 30000 });
  const keys = Array.from({ length: 60 }, (_, i) => i + 1);
  const valueOf = (key) => Buffer.alloc(key === 30 ? 500 : 9);
  const append = (key) => client.append([put(`${key}`, valueOf(key))], { ack: ackOf(key) });
  const results = [await append(1), ...await Promise.all(keys.slice(1).map(append))];
  assert.deepEqual(results.map(({ firstSeq }) => Number(firstSeq)), keys);
  assert.deepEqual([...keyOfNumber.values()], keys.filter((key) => ackOf(key) === "quorum"));
  assert.equal(bundles > 0, limitBytes > 0);
  await client.close();
}

await appendAll(0); // a member that offers no bundles
await appendAll(300, undefined, (key) => (key % 7 < 4 ? "quorum" : "leader"));
await appendAll(300, (call, sequence, keys) => {
  call.write(replyFor(sequence, keys.slice(0, 2)));
  call.emit("error", { code: grpc.status.UNAVAILABLE });
});
await appendAll(300, (call, sequence) => call.write(replyFor(sequence, Array(99).fill(7))));
await appendAll(300, (call, sequence) => call.write({ sequence, furtherSeqs: [7] }));
server.forceShutdown();
