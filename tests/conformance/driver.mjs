// Connects client/node to the conformance tests. README.md describes the protocol.
import { createInterface } from "node:readline";
import { Client, del, put, ReplogError } from "replog";

const bytes = (word) => Buffer.from(word.slice(1), "hex");
const hex = (data) => `x${data.toString("hex")}`;
const print = (...words) => console.log(words.join(" ").replaceAll("\n", " "));
const settings = (words) => Object.fromEntries(words.map((word) => word.split(/=(.*)/s, 2)));

const given = settings(process.argv.slice(3));
const tls = { ca: given.tls_ca, cert: given.tls_cert, key: given.tls_key };
const optional = (word) => Number(word) || undefined;
const retention = ({ retain_ms: ms, retain_bytes: size }) =>
  ({ retainMs: ms && BigInt(ms), retainBytes: size && BigInt(size) });
let client;
try {
  client = new Client(process.argv[2], {
    sessionName: given.session,
    window: given.window && Number(given.window),
    timeoutMs: given.timeout_ms && Number(given.timeout_ms),
    tls: tls.ca || tls.cert || tls.key ? tls : undefined,
    token: given.token,
    clusterId: given.cluster && BigInt(given.cluster),
    fixedEndpoints: given.fixed === "1",
  });
} catch (error) {
  if (!(error instanceof ReplogError)) throw error;
  print("error", error.status, error.message);
  process.exit(1);
}
const results = [];
let log = client, reader, records, outcome, follows, waiting;

/** Returns the next step of the reader's loop. With `follow`, only the driver limits the wait. */
async function nextRecord() {
  let timer;
  const late = new Promise((resolve) => (timer = setTimeout(resolve, given.timeout_ms ?? 10000)));
  waiting ??= records.next().catch((error) => ({ error }));
  const step = await (follows ? Promise.race([waiting, late]) : waiting);
  clearTimeout(timer);
  if (!step) throw new ReplogError("DEADLINE_EXCEEDED", "no record within the timeout");
  waiting = undefined;
  if (!step.error) return step;
  records = reader[Symbol.asyncIterator](); // an error ends the loop, but not the reader
  throw step.error;
}

// Each command returns the words after "ok".
const commands = {
  async submit(...words) {
    const { ack } = settings(words), items = words.filter((word) => !word.startsWith("ack="));
    const writes = [], conditions = [];
    for (const [kind, key, rest] of items.map((item) => item.split(":"))) {
      if (kind === "if") conditions.push({ key: bytes(key), seq: BigInt(rest) });
      else writes.push(kind === "put" ? put(bytes(key), bytes(rest)) : del(bytes(key)));
    }
    const target = log, ready = target.ready();
    results.push(ready.then(() => target.append(writes, { conditions, ack })).then(
      (result) => ["appended", result.firstSeq, result.lastSeq],
      (error) => ["failed", error.status, error.outcome, error.actualSeq ?? 0, error.message]));
    await Promise.allSettled([ready]);
  },
  async results() {
    await client.flush();
    for (const result of results.splice(0)) print(...(await result));
  },
  outcome: () => [outcome],
  async session() {
    const { lastSequence, lastSeq } = await client.session();
    return [lastSequence, lastSeq];
  },
  async get(key) {
    const pair = await log.get(bytes(key));
    if (!pair) throw new ReplogError("NOT_FOUND", "no such key");
    return [hex(pair.value), pair.seq];
  },
  async scan(prefix, ...words) {
    const { limit, reverse } = settings(words);
    const scan =
      log.scan({ prefix: bytes(prefix), limit: optional(limit), reverse: reverse === "1" });
    for await (const pair of scan) print("pair", hex(pair.key), hex(pair.value), pair.seq);
    return [scan.asOfSeq];
  },
  async open(...words) {
    const { from = 0, cluster = 0, consumer, prefix = "x", follow, since = 0, end, count } =
      settings(words);
    const old = reader;
    reader = waiting = undefined;
    follows = follow === "1";
    await old?.close();
    reader = log.read({ fromSeq: BigInt(from), clusterId: BigInt(cluster), consumer,
      prefix: bytes(prefix), follow: follows, sinceUs: BigInt(since), fromEnd: end === "1",
      count: optional(count) });
    await reader.ready().catch(() => {}); // `next` tries again, and reports the error
    records = reader[Symbol.asyncIterator]();
  },
  async next(count) {
    for (let i = 0; i < Number(count); i++) {
      const { done, value: r } = await nextRecord();
      if (done) break;
      print("record", r.seq, r.op.toLowerCase(), hex(r.key), hex(r.value), Number(r.endsBatch));
    }
  },
  position: () => [reader.position.clusterId, reader.position.nextSeq],
  async commit(...words) {
    reader.commit();
    if (!settings(words).keep) await reader.close();
  },
  truncated: () => [reader.truncatedBeforeUs],
  async "create-consumer"(name, hold) {
    await log.createConsumer(name, { hold: hold === "1" });
  },
  async consumers() {
    for (const { name, nextSeq, hold, lag } of await log.listConsumers())
      print("consumer", name, nextSeq, Number(hold), lag);
  },
  async seek(name, seq) {
    await log.commitPosition(name, { nextSeq: BigInt(seq) }, { seek: true });
  },
  "delete-consumer": (name) => log.deleteConsumer(name),
  truncate: async (seq) => [(await log.truncate(BigInt(seq))).firstSeq],
  use(name) {
    log = name === "-" ? client : client.log(name);
  },
  async "create-log"(name, ...words) {
    const options = settings(words), noKv = options.no_kv === "1";
    return [(await client.createLog(name, { ...retention(options), noKv })).id];
  },
  async "set-log"(name, ...words) {
    await client.setLog(name, retention(settings(words)));
  },
  "delete-log": (name, ...words) => client.deleteLog(name, { force: words.includes("force=1") }),
  async logs(prefix) {
    for (const l of await client.logs(prefix)) {
      print("log", l.name, l.id, l.retainMs, l.retainBytes, Number(l.noKv), l.firstSeq, l.lastSeq,
        l.records, l.lag);
    }
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [command, ...words] = line.trim().split(" ");
  try {
    print("ok", ...((await commands[command](...words)) ?? []));
  } catch (error) {
    if (!(error instanceof ReplogError)) throw error;
    ({ outcome } = error);
    print("error", error.status, error.message);
  }
}
client.close();
