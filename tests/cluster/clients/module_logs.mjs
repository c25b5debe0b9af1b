// Checks the parts of named logs that the driver of the conformance tests cannot reach.
import assert from "node:assert/strict";
import { Client, put } from "replog";

const client = new Client(process.argv[2], { sessionName: "writer", window: 8 });
const invalid = { status: "INVALID_ARGUMENT" };
const noLog = { status: "NOT_FOUND", message: /^there is no log/ };

for (const name of ["", undefined, null, 7, ["a"], "a b", "a\n"]) {
  assert.throws(() => client.log(name), invalid);
  for (const method of ["createLog", "deleteLog"])
    await assert.rejects(client[method](name), invalid);
}
for (const options of [{ retain: 1n }, { retainMs: 1 }, { retainBytes: -1n }, null]) {
  await assert.rejects(client.createLog("red", options), invalid);
  await assert.rejects(client.setLog("red", options), invalid);
}
await assert.rejects(client.setLog("red", {}), invalid);
await assert.rejects(client.setLog("red", { retainMs: 1n, noKv: true }), invalid);
await assert.rejects(client.logs("a b"), invalid);
for (const upto of [undefined, 0n, 1]) await assert.rejects(client.truncate(upto), invalid);
assert.deepEqual(await client.logs(), []);

const red = client.log("red");
await assert.rejects(red.get("k"), noLog);
for (const ack of ["leader", "quorum", "all"])
  await assert.rejects(red.append([put("k", "v")], { ack }), { ...noLog, outcome: "not-applied" });
assert.equal((await client.createLog("red")).name, "red");
assert.equal((await client.setLog("red", { retainBytes: 2n ** 60n })).retainBytes, 2n ** 60n);
assert.equal(await red.get("k"), undefined);

// Handles share the window and the session, and a reader from the end gets their appends.
const fromEnd = red.read({ fromEnd: true, follow: true, count: 100 }), seqs = [], read = [];
for (let i = 0; i < 100; i++)
  void client.log("red").append([put("k", `${i}`)]).then((result) => seqs.push(result.firstSeq));
await client.flush();
for await (const { seq } of fromEnd) read.push(seq);
assert.deepEqual(read, seqs);

await red.createConsumer("mailer", { hold: true });
await red.commitPosition("mailer", { clusterId: 0n, nextSeq: seqs[1] });
const { firstSeq, heldBy } = await red.truncate(seqs[50]);
assert.ok(firstSeq <= seqs[1]);
assert.ok(heldBy.some((h) => h.consumer === "mailer" && h.checkpointSeq === seqs[1] - 1n));

// A consumer of a new log looks like a seek to the reader of the old one.
const reader = red.read({ consumer: "mailer", follow: true });
const records = reader[Symbol.asyncIterator]();
await records.next();
await client.deleteLog("red", { force: true });
await client.createLog("red");
await red.append([put("k", "new")]);
await red.createConsumer("mailer");
reader.commit();
await assert.rejects(async () => {
  for (;;) { // a new loop is out of range, until the reader notices the refused commit
    const step = await reader[Symbol.asyncIterator]().next().catch((error) => {
      if (error.status !== "OUT_OF_RANGE") throw error;
    });
    assert.notEqual(`${step?.value.value}`, "new");
  }
}, noLog);
assert.equal((await red.listConsumers())[0].lag, 1n);

client.close();
await assert.rejects(red.get("k"), { status: "CANCELLED" });
await assert.rejects(red.append([put("k", "v")]), { status: "CANCELLED" });
