// Connects client/node to the conformance tests. README.md describes the protocol.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";
import { Client, del, formatPosition, parsePosition, put, ReplogError } from "replog";

const CALL_MS = 500; // for a call that finds jobs without a wait

const bytes = (word) => Buffer.from(word.slice(1), "hex");
const hex = (data) => `x${data.toString("hex")}`;
const print = (...words) => console.log(words.join(" ").replaceAll("\n", " "));
const settings = (words) => Object.fromEntries(words.map((word) => word.split(/=(.*)/s, 2)));

const given = settings(process.argv.slice(3));
const tls = { ca: given.tls_ca, cert: given.tls_cert, key: given.tls_key };
const optional = (word) => Number(word) || undefined;
const logSettings = ({ retain_ms: ms, retain_bytes: size, compression, max_message_bytes: limit }) =>
  ({ retainMs: ms && BigInt(ms), retainBytes: size && BigInt(size),
    ...compression && { compression }, ...limit && { maxMessageBytes: Number(limit) } });
let client;
try {
  client = new Client(process.argv[2], {
    sessionName: given.session,
    window: given.window && Number(given.window),
    timeoutMs: given.timeout_ms && Number(given.timeout_ms),
    tls: tls.ca || tls.cert || tls.key ? tls : undefined,
    token: given.token,
    clientId: given.client_id,
    clusterId: given.cluster && BigInt(given.cluster),
    fixedEndpoints: given.fixed === "1",
  });
} catch (error) {
  if (!(error instanceof ReplogError)) throw error;
  print("error", error.status, error.message);
  process.exit(1);
}
const results = [], callbacks = [], keptLoops = [];
let log = client, reader, records, outcome, cause, follows, waiting, followers = [];
let listSize; // of the reader's loop; undefined: it returns single records
let producer, newWorker, worker, jobLoop, batchSize;
let taken, batch; // a job or a batch, and its jobs
let showsExtras, lastRecord;

const isItem = (word) => /^(put|delete|if):/.test(word);

/** Returns the kind, the key, the value or seq, and the options of an item. */
function parseItem(item) {
  const [head, ...words] = item.split(","), [kind, key, rest] = head.split(":"), options = {};
  for (const [name, value] of words.map((word) => word.split(/=(.*)/s))) {
    if (name === "h") {
      const [header, data] = value.split(":");
      (options.headers ??= []).push([`${bytes(header)}`, data === "-" ? null : bytes(data)]);
    } else if (name === "time") options.eventTimeMs = BigInt(value);
    else if (name === "at") options.at = new Date(Number(value));
    else if (name === "log") options.log = value;
    else options[`${name}Ms`] = Number(value);
  }
  return [kind, bytes(key), rest, words.length ? options : undefined];
}

/** Returns the arguments of `append` or `done`. */
function parseBatch(words, further) {
  const writes = [], conditions = [];
  for (const [kind, key, rest, options] of words.filter(isItem).map(parseItem)) {
    if (kind === "if") conditions.push({ key, seq: BigInt(rest), ...options });
    else writes.push(kind === "put" ? put(key, bytes(rest), options) : del(key, options));
  }
  return [writes, { conditions, ...further }];
}

/** Returns the value of a promise, or undefined after an optional time limit. */
function within(limitMs, promise) {
  if (!limitMs) return promise;
  let timer;
  const late = new Promise((resolve) => (timer = setTimeout(resolve, limitMs)));
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

/** Replaces the loop of the reader. The new one continues at its position. */
async function replaceLoop(size) {
  const old = records;
  records = size === undefined ? loopOf(reader) : reader.batches(size);
  listSize = size;
  waiting = undefined;
  await old?.return();
}

async function endJobLoop() {
  const loop = jobLoop;
  jobLoop = batchSize = undefined;
  await loop?.return();
}

const numberOf = (word) => word && Number(word);
const logOf = (name) => (name === "-" ? client : client.log(name));
const jobOf = (words) => batch[settings(words).index ?? 0];

/** Returns a string in which a lone surrogate stands for bytes that are not UTF-8. */
const textOf = (data) => `${data}`.replaceAll("\ufffd", "\ud800");

function queueOptions(words) {
  const o = settings(words);
  return { leaseMs: numberOf(o.lease_ms), attempts: numberOf(o.attempts),
    timeLimitMs: numberOf(o.time_limit_ms), deadLetter: o.dead_letter === "-" ? "" : o.dead_letter,
    backoffMs: o.backoff === "-" ? [] : o.backoff?.split(",").map(Number) };
}

/** Returns the next step of the reader's loop, or undefined after an optional time limit. */
async function nextStep(limitMs, size) {
  if (!waiting && size !== listSize) await replaceLoop(size);
  waiting ??= records.next().catch((error) => ({ error }));
  const step = await within(limitMs, waiting);
  if (!step && listSize) await replaceLoop(); // the next command may ask for fewer records
  if (!step) return undefined;
  waiting = undefined;
  if (!step.error) return step;
  await replaceLoop(); // an error ends the loop, but not the reader
  throw step.error;
}

function printFailure(error) {
  cause = error.code;
  print("failed", error.status, error.outcome, error.actualSeq ?? 0, error.message);
}

const hexOrNone = (data) => (data ? hex(data) : "-");
const extrasOf = (r) => (!showsExtras ? [] : [r.offset ?? "-", r.eventTimeMs ?? "-", r.ttlMs ?? "-",
  ...r.headers.map(([name, value]) => `${hex(Buffer.from(name))}:${hexOrNone(value)}`)]);

function printRecord(r) {
  lastRecord = r;
  print("record", r.seq, r.op.toLowerCase(), hex(r.key), hex(r.value), Number(r.endsBatch),
    ...extrasOf(r));
}

const loopOf = (source) => source[Symbol.asyncIterator]();
const awaitRecord = (loop) => loop.next().then(() => ({ loop }), (error) => ({ error }));

async function destroyStream(source, error) {
  const stream = Readable.from(source).on("error", () => {});
  await once(stream, "data");
  await new Promise((resolve) => stream.destroy(error).on("close", resolve));
}

// Each takes a record, and drops its reader.
const drops = [
  (source) => loopOf(source).next(),
  (source) => loopOf(source).next().then(() => source.close()),
  (source, controller) => loopOf(source).next().then(() => controller.abort()),
  (source) => destroyStream(source),
  (source) => destroyStream(source, new Error("of the program")),
  async (source) => {
    for await (const record of source) if (record) break;
  },
];

// Each command returns the words after "ok".
const commands = {
  async submit(...words) {
    const { ack } = settings(words);
    const target = log, ready = client.ready();
    results.push(ready.then(() => target.append(...parseBatch(words, { ack }))).then(
      (result) => ["appended", result.firstSeq, result.lastSeq],
      (error) => error));
    await Promise.allSettled([ready]);
  },
  async results() {
    await client.flush();
    for (const result of await Promise.all(results.splice(0))) {
      if (Array.isArray(result)) print(...result);
      else printFailure(result);
    }
  },
  outcome: () => [outcome],
  cause: () => [cause ?? "-"],
  async session() {
    const { lastSequence, lastSeq } = await client.session();
    return [lastSequence, lastSeq];
  },
  async get(key) {
    const pair = await log.get(bytes(key));
    if (!pair) throw new ReplogError("NOT_FOUND", "no such key", undefined, { code: "no-key" });
    return [hex(pair.value), pair.seq];
  },
  async expiry(word) {
    const key = bytes(word), pairs = [await log.get(key), (await log.getMany(["absent", key]))[1]];
    for await (const pair of log.scan({ prefix: key })) pairs.push(pair);
    return pairs.map((pair) => pair.expiresUs ?? 0);
  },
  async "get-many"(...words) {
    const keys = words.filter((word) => !word.includes("=")).map(bytes);
    const pairs = await log.getMany(keys, { stale: words.includes("stale=1") });
    for (const pair of pairs) print(...(pair ? ["value", hex(pair.value), pair.seq] : ["absent"]));
    return [pairs.asOfSeq];
  },
  producer(...words) {
    const { max_bytes: size, batch_bytes: limit, timeout_ms: ms } = settings(words);
    producer = log.producer(
      { maxBytes: optional(size), batchBytes: optional(limit), timeoutMs: optional(ms) });
  },
  async send(...words) {
    const { count, silent } = settings(words);
    const onDone = silent === "1" ? undefined : (error, seq) => callbacks.push(error ?? seq);
    for (const [kind, key, rest, options] of words.filter(isItem).map(parseItem)) {
      const value = kind === "put" ? bytes(rest) : null;
      for (let i = 0; i < Number(count ?? 1); i++) {
        const numbered = count ? Buffer.concat([key, Buffer.from(`${i}`)]) : key;
        await producer.send(numbered, value, options, onDone);
      }
    }
  },
  async flush(...words) {
    try {
      await (settings(words).close === "1" ? producer.close() : producer.flush());
    } finally {
      for (const result of callbacks.splice(0)) {
        if (typeof result === "bigint") print("sent", result);
        else printFailure(result);
      }
    }
  },
  async worker(name, keep) {
    if (keep) {
      keptLoops.push(jobLoop);
      jobLoop = undefined;
    }
    await endJobLoop();
    newWorker = log.work.bind(log, name);
  },
  // A worker has one loop with one size, and no time limit. So other sizes get a new worker.
  async take(size, limitMs) {
    if (size !== batchSize) await endJobLoop();
    if (!jobLoop) worker = newWorker();
    jobLoop ??= loopOf(size === "one" ? worker : worker.batches(Number(size)));
    batchSize = size;
    taken = undefined;
    try {
      taken = (await within(Number(limitMs) + CALL_MS, jobLoop.next()))?.value;
    } finally {
      if (!taken) await endJobLoop();
    }
    batch = !taken ? [] : size === "one" ? [taken] : [...taken];
    for (const job of batch)
      print("job", job.seq, hex(job.key), hex(job.value), job.attempt, ...extrasOf(job));
  },
  run: (name, size) => log.run(name, async (job) => {
    const action = `${job.value}`;
    print("ran", job.seq);
    if (action === "fail") throw new Error("bad job");
    if (action === "done") await job.done();
    if (action === "term") await Promise.all([once(process, "SIGTERM"), process.kill(process.pid)]);
    if (Number(action)) await delay(Number(action));
  }, { batch: Number(size) }),
  leave: () => taken.done(),
  async finish(...words) {
    try {
      for (const index of settings(words).release?.split(",") ?? []) {
        await batch[index].release().catch((error) => {
          if (!batch[index].lost) throw error;
        });
      }
      await taken.done(settings(words).only?.split(",").map((index) => batch[index]) ?? taken);
    } finally {
      for (const job of batch) if (job.lost) print("lost", job.seq);
    }
  },
  async done(...words) {
    const { log: name, timeout_ms: ms } = settings(words);
    const options = { log: name && logOf(name), timeoutMs: numberOf(ms) };
    const result = await jobOf(words).done(...parseBatch(words, options));
    return result && [result.firstSeq];
  },
  release: (ms, one) =>
    (one === "one=1" ? batch[0] : taken).release(ms === "-" ? undefined : { delayMs: Number(ms) }),
  fail(reason, ...words) {
    const { delay, retry } = settings(words);
    return jobOf(words).fail(textOf(bytes(reason)),
      { delayMs: numberOf(delay), retry: retry && retry === "1" });
  },
  "give-back": (...words) => jobOf(words).giveBack(numberOf(settings(words).delay)),
  stop: () => worker.stop(),
  lost: () => batch.filter((job) => job.lost).map((job) => job.seq),
  async "create-queue"(name, ...words) {
    const { ordered, start } = settings(words);
    await log.createConsumer(name, { shared: true, ordered: ordered === "1",
      nextSeq: start && BigInt(start), ...queueOptions(words) });
  },
  async "set-queue"(name, ...words) {
    await log.setConsumer(name, queueOptions(words));
  },
  async pause(name) {
    await log.pauseConsumer(name);
  },
  async resume(name) {
    await log.resumeConsumer(name);
  },
  async queue(name) {
    const c = (await log.listConsumers()).find((consumer) => consumer.name === name);
    return [c.jobs.waiting, c.jobs.open, c.jobs.parked, Number(c.ordered), c.leaseMs, c.attempts,
      c.timeLimitMs ?? 0, c.backoffMs ?? "-", c.deadLetter ?? "-", Number(c.paused ?? false)];
  },
  async jobs(name) {
    for (const j of await log.jobs(name)) {
      print("info", j.seq, j.state, j.attempts, j.timeUs, hex(Buffer.from(j.worker ?? "")),
        hex(Buffer.from(j.reason ?? "")), j.dueUs ?? 0, j.leasedUs ?? 0);
    }
  },
  retry: async (name, seq) => [await log.retryJobs(name, seq && BigInt(seq))],
  "retry-delayed": async (name, seq) => [await log.retryDelayedJobs(name, seq && BigInt(seq))],
  "retry-letters": async (name, from, to) => [
    await log.retryDeadLetters(name, from && { fromSeq: BigInt(from), toSeq: BigInt(to) }),
    (await log.listConsumers()).find((c) => c.name === name).jobs.deadLetters,
  ],
  skip: async (name, seq) =>
    (seq === "parked" ? [await log.skipParkedJobs(name)] : log.skipJob(name, BigInt(seq))),
  extras() {
    showsExtras = true;
  },
  header: (name) => [hexOrNone(lastRecord.header(`${bytes(name)}`))],
  async timers() {
    for await (const t of log.timers())
      print("timer", t.seq, t.dueUs, t.kind, t.records, t.bytes, hex(t.key));
  },
  "cancel-timer": async (seq) => [Number(await log.cancelTimer(BigInt(seq)))],
  "log-limit": async (name) => [(await client.logs(name))[0].maxValueBytes],
  "log-compression": async (name) => [(await client.logs(name))[0].compression],
  async "log-timers"(name) {
    const info = (await client.logs(name)).find((l) => l.name === name);
    return [info.timers, info.timerBytes, info.timerLateMs];
  },
  async scan(prefix, ...words) {
    const { limit, reverse } = settings(words);
    const scan =
      log.scan({ prefix: bytes(prefix), limit: optional(limit), reverse: reverse === "1" });
    for await (const pair of scan) print("pair", hex(pair.key), hex(pair.value), pair.seq);
    return [scan.asOfSeq];
  },
  async open(...words) {
    const { from = 0, cluster = 0, consumer, prefix = "x", follow, since = 0, end, count, at,
      offset, kept } = settings(words);
    const { clusterId, nextSeq } =
      at === undefined ? { clusterId: BigInt(cluster), nextSeq: BigInt(from) } : parsePosition(at);
    const old = reader;
    reader = records = waiting = undefined;
    follows = follow === "1";
    await old?.close();
    reader = log.read({ fromSeq: nextSeq, clusterId, consumer,
      fromOffset: offset && BigInt(offset), kept: kept && kept === "1",
      prefix: bytes(prefix), follow: follows, sinceUs: BigInt(since), fromEnd: end === "1",
      count: optional(count) });
    await reader.ready().catch(() => {}); // `next` tries again, and reports the error
    await replaceLoop();
  },
  async next(count) {
    for (let i = 0; i < Number(count); i++) {
      const step = await nextStep(follows ? given.timeout_ms ?? 10000 : undefined);
      if (!step) throw new ReplogError("DEADLINE_EXCEEDED", "no record within the timeout");
      if (step.done) break;
      printRecord(step.value);
    }
  },
  async "next-batch"(size) {
    const step = await nextStep(follows ? given.timeout_ms ?? 10000 : undefined, Number(size));
    if (!step) throw new ReplogError("DEADLINE_EXCEEDED", "no record within the timeout");
    if (!step.done) [step.value].flat().forEach(printRecord); // a `poll` may have begun the step
  },
  async poll(limitMs) {
    const step = await nextStep(limitMs);
    if (step?.value) printRecord(step.value);
  },
  "poll-batch": (_, limitMs) => commands.poll(limitMs),
  position(...words) {
    const { position } = reader;
    if (settings(words).text) return [formatPosition(position)];
    return [position.clusterId, position.nextSeq];
  },
  async commit(...words) {
    reader.commit();
    if (settings(words).wait) await reader.flush();
    if (!settings(words).keep) await reader.close();
  },
  async close() {
    await endJobLoop();
    if (producer) await client.flush();
    if (!(await client.close())) await reader.flush(); // throws the reason
  },
  follow(prefix, count) {
    followers = Array.from({ length: Number(count) },
      (_, i) => awaitRecord(loopOf(client.log(`${prefix}${i}`).read({ follow: true }))));
    return commands.followed();
  },
  async followed() {
    const steps = await Promise.all(followers), error = steps.find((step) => step.error)?.error;
    if (error) print("failed", error.status, error.code ?? "-", error.message);
    followers = steps.filter((step) => step.loop).map((step) => awaitRecord(step.loop));
    return [followers.length, steps.length - followers.length];
  },
  async abandon(count) {
    for (let i = 0; i < Number(count); i++) {
      const controller = new AbortController(), { signal } = controller;
      await drops[i % drops.length](log.read({ follow: true, signal }), controller);
    }
    await new Promise((resolve) => setTimeout(resolve));
    globalThis.gc();
  },
  omitted: () => [reader.omittedBeforeOffset],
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
    log = logOf(name);
  },
  "use-topic"(name) {
    log = client.topic(name);
  },
  async "use-partition"(index) {
    const logs = await log.partitions();
    log = logs[index];
    return [logs.length];
  },
  async "create-topic"(partitions, ...words) {
    const options = { partitions: optional(partitions), settings: settings(words) };
    return [Number(await log.create(options))];
  },
  async "create-log"(name, ...words) {
    const options = settings(words), noKv = options.no_kv === "1";
    return [(await client.createLog(name, { ...logSettings(options), noKv })).id];
  },
  async "set-log"(name, ...words) {
    await client.setLog(name, logSettings(settings(words)));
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
    ({ outcome, code: cause } = error);
    print("error", error.status, error.message);
  }
}
await endJobLoop();
client.close();
