// Changes the arguments of writes after each call. See test_conformance_copies.py.
import { Client, del, put } from "replog";

const client = new Client(process.argv[2], { window: 1 }), log = client.log("red");
const data = Buffer.alloc(1), at = new Date("2100-01-01"), pair = ["h", data];
const set = (letter) => data.fill(letter);

const headers = { h: data };
const writes = [put(set("a"), data, { headers }), del(set("b"), { headers: [pair] })];
for (let day = 1; day <= 2; day++) {
  at.setUTCDate(day);
  writes.push(put("later", "", { at }));
}
headers.h = pair[0] = "x";
set("x");
log.append(writes);

/** Calls `append` or `done`, and then spoils all its arguments. */
function guarded(letter, call) {
  const batch = [put(set(letter), data, { headers: new Map([["h", data]]) })];
  const options = { conditions: [{ key: data, seq: 0n }] }, result = call(batch, options);
  batch[0].value.fill("x");
  batch.push(put(set("a"), data));
  options.conditions[0].seq = 1n;
  return result;
}
await guarded("c", (batch, options) => log.append(batch, options));

const producer = log.producer({ maxBytes: 200 }); // the third record waits for space
for (const letter of "def") producer.send(set(letter), data, { headers: { h: data } });
set("x");
await producer.close();

for await (const job of log.work("jobs")) {
  await guarded("g", (batch, options) => job.done(batch, options));
  break;
}
await client.close();
