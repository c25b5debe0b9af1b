// Stops a reader of client/node in every way, after each microtask of its loop.
import assert from "node:assert/strict";
import { Client, put } from "replog";

const client = new Client(process.argv[2], { timeoutMs: 60000 });
const large = Buffer.alloc(300000); // ends a reply
const { firstSeq } = await client.append([put("job/a", ""), put("job/b", large), put("other", "")]);
const seqs = [firstSeq, firstSeq + 1n, (await client.append([put("job/c", "")])).firstSeq];
await client.append([put("other", "")]);
await client.createConsumer("c");

const failure = new Error("of the program");
const stops = {
  close: (reader) => reader.close(),
  commitAndClose: (reader) => (reader.commit(), reader.close()),
  abort: (reader) => {
    const controller = new AbortController();
    controller.signal.addEventListener("abort", () => reader.close());
    controller.abort();
  },
  break: (_, loop) => loop.return(), // as `break` and an exception in the body do
  throw: (_, loop) => loop.throw(failure).catch((error) => assert.equal(error, failure)),
};

for (const [name, stop] of Object.entries(stops)) {
  for (let records = 0; records <= seqs.length; records++) {
    for (let ticks = 0; ticks < 12; ticks++) {
      await client.commitPosition("c", { nextSeq: firstSeq }, { seek: true });
      const reader = client.read({ consumer: "c", prefix: "job/" });
      const loop = reader[Symbol.asyncIterator](), received = [];
      const stopSoon = async () => {
        for (let i = 0; i < ticks; i++) await undefined;
        await stop(reader, loop);
      };
      let stopping = records === 0 && stopSoon();
      for await (const { seq } of loop) {
        if (received.push(seq) === records) stopping = stopSoon();
        reader.commit();
      }
      await stopping;
      reader.commit();
      await reader.close();
      const [{ nextSeq }] = await client.listConsumers();
      assert.deepEqual(seqs.filter((seq) => seq < nextSeq), received,
        `${name} after ${records} records and ${ticks} microtasks`);
    }
  }
}

// The second loop sends its request again, after the program has reused the buffer.
const prefix = Buffer.from("job/"), reader = client.read({ prefix }), received = [];
for await (const { seq } of reader) if (received.push(seq)) break;
prefix.write("othe");
for await (const { seq } of reader) received.push(seq);
assert.deepEqual(received, seqs);
client.close();
