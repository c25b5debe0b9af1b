// Runs scenarios of long-running services with client/node: module_services.mjs ENDPOINTS NAME
// It needs --expose-gc. A call that is left open keeps the process alive, and fails the scenario.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, formatPosition, parsePosition, put } from "replog";

const [endpoints, scenario, argument] = process.argv.slice(2);
const client = new Client(endpoints, { timeoutMs: 30000 });
const loopOf = (source) => source[Symbol.asyncIterator]();
const times = (length, make) => Array.from({ length }, (_, i) => make(i));
setTimeout(() => assert.fail("the scenario hangs"), 50000).unref();

async function until(holds) {
  while (!(await holds())) await sleep(20);
}

/** Returns a new log with records and the consumer "c". */
async function filled(name, count, settings) {
  await client.createLog(name);
  const log = client.log(name);
  await log.createConsumer("c", settings);
  await log.append(times(count, () => put("k", "v")));
  return log;
}

/** Reads to the end. The last commit then waits for its turn. */
async function committed(log) {
  const reader = log.read({ consumer: "c" });
  for await (const { endsBatch } of reader) {
    if (!endsBatch) reader.commit();
    await reader.flush();
  }
  reader.commit();
}

const scenarios = {
  async closing() {
    const loop = loopOf((await filled("closing", 3)).read());
    await loop.next();
    await client.close();
    await assert.rejects(loop.next(), { status: "CANCELLED" }); // although it has records
  },

  async types() {
    for (const [message, mistake] of [
      [/limit is the string "20"/, () => client.scan({ limit: "20" })],
      [/count is the bigint 20/, () => client.read({ count: 20n })],
      [/fromSeq is the number 20/, () => client.read({ fromSeq: 20 })],
      [/sinceUs is of type Date/, () => client.read({ sinceUs: new Date() })],
      [/prefix must .* of type number/, () => client.read({ prefix: 1 })],
      [/consumer is of type Object/, () => client.read({ consumer: { name: "c" } })],
      [/signal is of type AbortController/, () => client.read({ signal: new AbortController() })],
      [/force is the string "false"/, () => client.deleteLog("a", { force: "false" })],
      [/leaseMs is the string/, () => client.createConsumer("c", { leaseMs: "500" })],
      [/timeoutMs is the string "5s"/, () => new Client(endpoints, { timeoutMs: "5s" })],
      [/position is the string/, () => client.commitPosition("c", "00c0ffee00c0ffee:42")],
      [/position is null/, () => parsePosition(null)],
    ]) await assert.rejects(async () => mistake(), { status: "INVALID_ARGUMENT", message });
    await new Client(endpoints, { timeoutMs: "30000", window: "8" }).get("k", { stale: 1 });
    const text = `ffffffffffffffff:${2n ** 64n - 1n}`;
    assert.equal(formatPosition(parsePosition(text)), text);
  },

  async owners() {
    const log = await filled("a", 1);
    for (const error of [undefined, new Error("of the program")]) {
      const stream = Readable.from(log.read({ follow: true })).on("error", () => {});
      await once(stream, "data");
      await log.get("k"); // the stream now waits for a further record
      await new Promise((resolve) => stream.destroy(error).on("close", resolve));
    }
    for (let ticks = 0; ticks < 40; ticks++) {
      const controller = new AbortController();
      const step = loopOf(log.read({ follow: true, signal: controller.signal })).next();
      for (let i = 0; i < ticks; i++) await undefined;
      controller.abort();
      assert.ok((await step).done);
    }
  },

  // The argument is max_calls.
  async connections() {
    const log = await filled("a", 1), idle = await filled("idle", 1, { shared: true });
    // In some builds of Node, the resolver of each channel keeps a file until it is collected.
    const isSocket = (fd) => statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false })?.isSocket();
    const sockets = () => readdirSync("/proc/self/fd").filter(isSocket).length, before = sockets();
    const controller = new AbortController(), { signal } = controller;
    const loops = times(100, () => loopOf(log.read({ follow: true, signal })));
    await Promise.all(loops.map((loop) => loop.next()));
    assert.equal(sockets() - before, Math.ceil((loops.length - 8) / Number(argument)));
    const workers = times(30, async () => {
      for await (const job of idle.work("c", { signal })) await job.done();
    });
    await until(async () => !(await idle.listConsumers())[0].jobs.waiting);
    await log.append([put("k", "w")]);
    await Promise.all(loops.map((loop) => loop.next()));
    controller.abort();
    await Promise.all(workers);
    await until(() => sockets() === before);
  },

  // The channels of grpc-js show only their public methods. The argument is the lowest max_calls.
  async opaque() {
    const { prototype } = createRequire(createRequire(import.meta.url).resolve("replog"))(
      "@grpc/grpc-js").Client;
    const { getChannel } = prototype;
    prototype.getChannel = function () {
      return new Proxy(getChannel.call(this), { get: (real, name) => real[name]?.bind?.(real) });
    };
    await scenarios.connections();
  },

  async limit() {
    const controller = new AbortController(), { signal } = controller;
    const steps = times(16384, () => loopOf(client.read({ signal })).next());
    await assert.rejects(loopOf(client.read()).next(),
      { status: "RESOURCE_EXHAUSTED", code: "too-many-readers", message: /limit 16384/ });
    controller.abort();
    const next = assert.rejects(loopOf(client.read()).next(), { status: "CANCELLED" });
    await Promise.all([client.close(), next, ...steps]);
  },

  async ends() {
    await committed(await filled(argument, 2));
    if (argument === "close") client.close();
    if (argument === "await") assert.equal(await client.close(), true);
    if (argument === "await" || argument === "exit") process.exit();
  },

  async refusals() {
    const log = await filled("a", 2), [moved, deleted] = times(2, () => log.read({ consumer: "c" }));
    for (const reader of [moved, deleted]) for await (const { seq } of reader) assert.ok(seq);
    await log.commitPosition("c", moved.position, { seek: true });
    moved.commit();
    await assert.rejects(moved.flush(), { status: "ABORTED", code: "consumer-moved" });
    await log.deleteConsumer("c");
    const warned = once(process.removeAllListeners("warning"), "warning");
    deleted.commit();
    assert.equal(await client.close(), false);
    assert.equal((await warned)[0].code, "REPLOG_COMMIT_FAILED");
    await assert.rejects(deleted.close(), { code: "no-consumer" });
  },

  // The argument is the process of the only member.
  async outage() {
    await filled("a", 1);
    const reader = new Client(endpoints, { timeoutMs: 2000 }).log("a").read({ consumer: "c" });
    for await (const { seq } of reader) assert.ok(seq);
    process.kill(Number(argument), "SIGSTOP");
    reader.commit();
  },

  // The handler never waits for the event loop. The argument is the command line tool.
  async busy() {
    const reader = (await filled("a", 500)).read({ consumer: "c" });
    const list = ["--endpoints", endpoints, "--log", "a", "--json", "consumer", "list"];
    const positions = new Set();
    for await (const { endsBatch } of reader) {
      assert.ok(!endsBatch, "no commit was sent during the batch");
      if (positions.add(/next_seq\D+\d+/.exec(execFileSync(argument, list))[0]).size === 3) break;
      reader.commit();
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    }
  },

  async workers() {
    const states = async (log) => `${(await log.jobs("c")).map((j) => j.state + j.attempts)}`;
    const take = async (log) => (await loopOf(log.work("c")).next()).value;
    const settings = { shared: true, leaseMs: 600000 };
    const closed = await filled("closed", 2, settings), other = new Client(endpoints);
    await Promise.all([(await take(other.log("closed"))).done(), other.close()]);
    assert.equal(await states(closed), "PENDING0");

    const ahead = await filled("ahead", 2, settings);
    await take(ahead).then((job) => job.done());
    await until(async () => (globalThis.gc(), await states(ahead)) === "PENDING0");

    const held = await filled("held", 1, { shared: true, leaseMs: 300, attempts: 1 });
    await take(held).then(() => {});
    await until(async () => (globalThis.gc(), await states(held)) === "PARKED1");
  },
};

await scenarios[scenario]();
