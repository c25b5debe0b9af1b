// Runs scenarios with producers of client/node: module_producer.mjs ENDPOINTS NAME[+NAME]
import assert from "node:assert/strict";
import { Client, del, put } from "replog";

const [endpoints, scenario] = process.argv.slice(2);
const client = new Client(endpoints, { timeoutMs: 60000 }), missing = client.log("missing");
const invalid = { status: "INVALID_ARGUMENT" }, cancelled = { status: "CANCELLED" };
const exhausted = { status: "RESOURCE_EXHAUSTED", outcome: "not-applied" };
const times = (length, make) => Array.from({ length }, (_, i) => make(i));
setTimeout(() => assert.fail("the scenario hangs"), 50000).unref();

async function named(name) {
  await client.createLog(name);
  return client.log(name);
}

async function recordsOf(log) {
  const all = [];
  for await (const records of log.read().batches()) all.push(...records);
  return all;
}

/** Sends 30 records without awaiting them. */
function sendSome(producer, onDone) {
  for (let i = 0; i < 30; i++) producer.send(`${scenario}/${i}`, "v", onDone);
  return producer;
}

const scenarios = {
  async unawaited() {
    const log = await named("unawaited"), producer = log.producer({ maxBytes: 2000 });
    const reused = Buffer.alloc(3000), results = [];
    for (let i = 0; i < 100; i++) {
      producer.send(null, reused.fill(i).subarray(0, i % 40 === 9 ? 3000 : 1),
        (error, seq) => results.push([error, seq, i]));
    }
    await client.flush();
    assert.deepEqual(results.map(([, , i]) => i), times(100, (i) => i));
    assert.deepEqual((await recordsOf(log)).map((r) => [null, r.seq, r.value[0]]), results);
  },

  async disposal() {
    const log = await named("disposal"), producer = sendSome(log.producer());
    await producer[Symbol.asyncDispose]();
    assert.equal((await recordsOf(log)).length, 30);
    await assert.rejects(producer.send("k", "v"), cancelled);
    await producer.close();
    await assert.rejects(sendSome(missing.producer())[Symbol.asyncDispose](), { code: "no-log" });
  },

  async largeValues() {
    const log = await named("large"), value = Buffer.alloc(2 ** 21);
    await client.setLog("large", { maxMessageBytes: 2 ** 22 });
    for (const largeValues of [false, true]) {
      const producer = log.producer({ largeValues });
      await producer.send("k", value);
      await producer.close();
      await assert.rejects(client.producer({ largeValues }).send("k", value), invalid);
    }
    assert.equal((await recordsOf(log)).length, 2);
  },

  async mistakes() {
    for (const options of [{ max_bytes: 1 }, { maxBytes: 0 }, { batchBytes: 2 ** 22 }, 5])
      assert.throws(() => client.producer(options), invalid);
    const log = await named("mistakes"), producer = sendSome(log.producer());
    for (const call of [["k"], [undefined, "v"], [null, null], [put("k", "v")], ["k", "v", 1],
      ["k", "v", {}, {}], ["k", "v", { delayMs: 1 }], ["k", "v", () => {}, {}],
      ["ä".repeat(32769), ""], ["k", Buffer.alloc(10 * 2 ** 20 + 1)],
      ["k", Buffer.alloc(2 ** 20 + 1), { ttlMs: 1 }]])
      await assert.rejects(producer.send(...call), invalid);
    await producer.close();
    assert.equal((await recordsOf(log)).length, 30);
    for (const keys of ["k", [1], Array(1), Array(10001).fill("k")])
      await assert.rejects(log.getMany(keys), invalid);
    assert.throws(() => log.read().batches(0), invalid);
  },

  async failures() {
    const log = client.log("late"), producer = sendSome(log.producer());
    await client.flush();
    await client.createLog("late");
    await assert.rejects(producer.send("refused", "v"),
      { status: "NOT_FOUND", code: "no-log", outcome: "not-applied", failedRecords: 30 });
    await producer.send("taken", "v");
    await producer.close();
    assert.deepEqual(await log.getMany(["refused", "taken"]), [undefined, await log.get("taken")]);
    assert.equal((await recordsOf(log)).length, 1);
  },

  async callbacks() {
    const cause = new Error("of the program");
    let calls = 0, sends;
    const fail = () => assert.fail((calls++, cause));
    await assert.rejects(sendSome(client.producer(), fail).flush(), (error) => error === cause);
    assert.equal(calls, 30);
    await assert.rejects(sendSome(sendSome(missing.producer(), fail)).close(),
      { failedRecords: 30, cause });
    const small = client.producer({ maxBytes: 1 });
    await small.send("a", "", () => {
      sends = [small.send("b", ""), assert.rejects(small.send("c", ""), exhausted)];
    });
    await small.flush();
    await Promise.all([...sends, small.close()]);
    assert.ok(await client.get("b"));
  },

  async closing() {
    const other = new Client(endpoints), results = [];
    const producer = sendSome(other.producer({ maxBytes: 1000 }), (e) => results.push(e.status));
    await other.close();
    assert.deepEqual(results, Array(30).fill("CANCELLED"));
    await assert.rejects(producer.send("k", "v"), cancelled);
  },

  // The loop never lacks space, and awaits nothing else.
  async turns() {
    const producer = client.producer({ maxBytes: 2 ** 40 });
    let results = 0;
    for (let i = 0; results < 2; i++) {
      assert.ok(i < 20000, "the event loop does not run");
      await producer.send("k", "v", () => results++);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    }
    await producer.close();
  },

  // After a takeover, each batch fails without a call.
  async resending() {
    const [old, successor] = times(2, () => new Client(endpoints, { sessionName: "resending" }));
    await old.session();
    await successor.session();
    await assert.rejects(old.append([put("k", "v")]), { name: "SessionTakenOver" });
    const producer = old.producer();
    let sends = 0, hasTurned = false;
    const send = () => !hasTurned && ++sends < 100 && producer.send("k", "v", send);
    send();
    hasTurned = await new Promise((resolve) => setImmediate(resolve, true));
    await producer.close();
    assert.ok(sends < 100, "the event loop does not run");
  },

  // The sizes surround those at which the length of a value or a record needs a further byte.
  async encoding() {
    const log = await named("encoding"), producer = log.producer({ batchBytes: 40000 });
    const sizes = [0, 24, 115, 16370].flatMap((from) => times(16, (i) => from + i));
    const texts = ["", "ä", "\ud800", "😀", "\0\x7f\x80", "€".repeat(50)];
    const writes = [...sizes.map((size) => put("k", "x".repeat(size))), del("ä"),
      ...texts.map((text) => put(text, text)),
      put(Buffer.alloc(65536, 1), new Uint8Array(2 ** 20))];
    for (const { op, key, value } of writes) await producer.send(key, op === "PUT" ? value : null);
    await producer.close();
    await Promise.all([...writes.map((write) => log.append([write])), log.append(writes)]);
    const plain = ({ op, key, value }) => [op, Buffer.from(key), Buffer.from(value)];
    assert.deepEqual((await recordsOf(log)).map(({ op, key, value }) => [op, key, value]),
      [...writes, ...writes, ...writes].map(plain));
  },

  async bound() {
    const other = new Client(endpoints), producer = other.producer(), value = Buffer.alloc(10000);
    let open = 0;
    assert.throws(() => {
      for (; open < 10000; open++) producer.send("k", value, () => open--);
    }, { ...exhausted, message: /await each send/ });
    await other.close();
    assert.equal(open, 0);
  },

  dropped: () => void sendSome(client.producer({ maxBytes: 1000 })),
  exit: () => (sendSome(client.producer({ maxBytes: 1000 })), process.exit(7)),
  exitInLastCallback: () => sendSome(client.producer()).send("k", "v", () => process.exit(7)),
  unreported: () => (sendSome(missing.producer()), client.flush()),
  unhandledSend: () => void client.producer().send("k", 1),
  unhandledAppend: () => (missing.append([put("k", "v")]), client.flush()),
};

for (const name of scenario.split("+")) await scenarios[name]();
