// Runs scenarios with the runner of client/node: module_runner.mjs ENDPOINTS NAME[+NAME]
// None closes its client, so each also checks that a runner leaves nothing behind.
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, Worker } from "node:worker_threads";
import { Client, ConditionFailed, put } from "replog";

const [endpoints, scenario] = process.argv.slice(2);
const client = new Client(endpoints, { timeoutMs: 60000 });
const HOUR_MS = 3600000, warnings = [];
process.removeAllListeners("warning").on("warning", (warning) => warnings.push(warning));
setTimeout(() => assert.fail("the scenario hangs"), 100000).unref();

/** Returns a log with a job for each key. A failed job does not return during the test. */
async function filled(name, keys, settings = {}) {
  const log = client.log((await client.createLog(name)).name);
  await log.createConsumer("w", { backoffMs: [HOUR_MS], ...settings });
  await log.append(keys.map((key) => put(key, "")));
  return log;
}

const hang = () => new Promise(() => {});
const states = async (log) => (await log.jobs("w")).map((job) => `${job.state} ${job.attempts}`);
const listeners = () => ["SIGTERM", "SIGINT"].map((name) => process.listenerCount(name));

async function until(holds) {
  while (!(await holds())) await sleep(10);
}

/** Starts a runner, and returns a function that stops it. */
function start(log, handler, options = {}) {
  const controller = new AbortController();
  const run = log.run("w", handler, { signal: controller.signal, ...options });
  return () => (controller.abort(), run);
}

const scenarios = {
  async mistakes() {
    for (const call of [["w"], ["a b", hang], ["w", hang, 4], ["w", hang, { concurrency: 0 }],
      ["w", hang, { graceMs: "1s" }], ["w", hang, { onError: true }], ["w", hang, { grace: 1 }]])
      await assert.rejects(client.run(...call), { status: "INVALID_ARGUMENT" });
    await assert.rejects(client.run("w", hang, { concurrency: 3 }), { code: "no-consumer" });
    await client.run("w", hang, { signal: AbortSignal.abort() });
  },

  async outcomes() {
    const results = [put("k", "")], refused = { conditions: [{ key: "k", seq: 1n }] };
    const ways = {
      returns() {},
      throws() {
        throw new TypeError("a\x1b[2Jb");
      },
      rejects: () => Promise.reject(null),
      fails: (job) => job.fail("own", { retry: false }),
      finishes: (job) => job.done(results, { log: client }),
      seesRefusal: (job) => assert.rejects(job.done(results, refused), ConditionFailed),
      missesRefusal: (job) => void job.done(results, refused).catch(() => {}),
      failsBadly: (job) => job.fail("own", { delayMs: -1 }).catch(() => {}),
      losesResults: (job) => job.done(results, { log: client.log("missing") }).catch(() => {}),
    };
    const log = await filled("outcomes", Object.keys(ways)), seen = [];
    const stop = start(log, (job) => (seen.push(`${job.key}`), ways[job.key](job)));
    await until(() => seen.includes("losesResults"));
    await stop();
    assert.deepEqual(seen, Object.keys(ways));
    assert.deepEqual((await log.jobs("w")).map((j) => `${j.attempts} ${j.reason?.split(":")[0]}`),
      ["1 TypeError", "1 null", "1 own", "1 ConditionFailed", "1 undefined", "1 ReplogError"]);
    assert.match(warnings[0].detail, /TypeError: a\?\[2Jb\n +at /);
    assert.deepEqual(warnings.splice(0).map((w) => w.code), Array(4).fill("REPLOG_JOB_FAILED"));

    await log.append([put("throws", "")]);
    const stopAgain = start(log, ways.throws, { onError: ways.rejects, handleSignals: false });
    assert.deepEqual(listeners(), [0, 0]);
    await until(() => warnings.length);
    await stopAgain();
    assert.match(warnings.pop().detail, /onError has thrown[^]*TypeError/);
  },

  async grace() {
    const log = await filled("grace", ["hangs", "listens"]), signals = [];
    const stop = start(log, async (job, signal) => {
      if (signals.push(signal) === 1) await hang();
      await sleep(HOUR_MS, undefined, { signal }).catch((error) => job.fail(error));
    }, { concurrency: 2, graceMs: 20 });
    await until(() => signals.length === 2);
    await stop();
    assert.deepEqual(signals.map((signal) => signal.reason.status), ["CANCELLED", "CANCELLED"]);
    assert.deepEqual(await states(log), ["PENDING 0", "PENDING 0"]);
  },

  // More runners than Node allows listeners without a warning.
  async signals() {
    const log = await filled("signals", ["fails", "ends", ...Array(10).fill("hangs")]), seen = [];
    const terminated = once(process, "SIGTERM");
    const runs = Array.from({ length: 12 }, () => log.run("w", async ({ key }, signal) => {
      seen.push(signal);
      await (`${key}` === "hangs" ? hang() : terminated);
      assert.equal(`${key}`, "ends");
    }, { graceMs: HOUR_MS, onError() {} }));
    await until(() => seen.length === 12);
    process.kill(process.pid, "SIGTERM");
    await until(async () => `${await states(log)}` === `PENDING 0${",LEASED 1".repeat(10)}`);
    assert.ok(seen.every((signal) => !signal.aborted));
    process.kill(process.pid, "SIGINT");
    await Promise.all(runs);
    assert.deepEqual(await states(log), Array(11).fill("PENDING 0"));

    const early = await filled("early", ["fails before the signal"]);
    await early.run("w", () => assert.fail(), { onError: () => process.kill(process.pid) });
    assert.deepEqual(await states(early), ["PENDING 0"]);
  },

  // Only the runner keeps the process alive while the first handler hangs.
  async timeLimit() {
    const log = await filled("limit", ["hangs", "next"], { timeLimitMs: 400, attempts: 1 });
    const errors = [], controller = new AbortController();
    let resume;
    await log.run("w", async () => {
      if (!resume) return new Promise((resolve) => (resume = resolve));
      resume();
      await until(async () => (await states(log)).length === 1); // the late result counts
      controller.abort();
    }, { signal: controller.signal, onError: (e, job) => errors.push(`${job.key} ${e.name}`) });
    assert.equal(errors[0], "hangs LeaseLost");
  },

  async batch() {
    const log = await filled("batch", ["ends", "lazy", "ends", "hangs", "waits"], { attempts: 1 });
    const controller = new AbortController();
    await log.run("w", (job) => {
      if (`${job.key}` === "lazy") return (function* () {})();
      if (`${job.key}` === "hangs") return (controller.abort(), hang());
    }, { batch: 5, graceMs: 10, signal: controller.signal, onError() {} });
    assert.deepEqual(await states(log), ["PARKED 1", "PARKED 1", "PENDING 0"]);
  },

  async abandoned() {
    const ways = {
      asks: (job) => until(() => job.lost),
      polls: (job) => until(() => job.signal.aborted),
      listens: (_, signal) => new Promise((resolve) => (signal.onabort = resolve)),
      passes: (_, signal) => sleep(HOUR_MS, undefined, { signal }).catch(() => {}),
      catches: (_, signal) => until(() => signal.throwIfAborted()).catch(() => {}),
      finishes: (job) => until(() => returned === 5 && job.lost).then(() => job.done()),
    };
    const log = await filled("abandoned", Object.keys(ways), { timeLimitMs: 300, attempts: 1 });
    let returned = 0;
    const stop = start(log, (...all) => ways[all[0].key](...all).then(() => returned++),
      { concurrency: 6, onError() {} });
    await until(() => returned === 6);
    await stop();
    assert.deepEqual(await states(log), Array(5).fill("PARKED 1"));
  },

  async bound() {
    const log = await filled("bound", Array(120).fill("k"), { timeLimitMs: 1000, attempts: 1 });
    const resumes = [];
    let lost = 0;
    const stop = start(log, () => new Promise((resolve) => resumes.push(resolve)),
      { concurrency: 32, graceMs: 0, onError: () => lost++ });
    await until(() => lost >= 64 + 32);
    resumes[0]();
    await until(() => lost >= 64 + 32 + 1);
    await stop();
    assert.equal(resumes.length, 64 + 32 + 1);
    assert.deepEqual(warnings.splice(0).map((w) => w.code), ["REPLOG_HANDLERS_HANG"]);
  },

  async threads() {
    const log = await filled("threads", ["a", "b"]), stop = start(log, hang, { graceMs: 0 });
    const thread = new Worker(new URL(import.meta.url), { argv: [endpoints, "inThread"] });
    await until(async () => `${await states(log)}` === "LEASED 1,LEASED 1");
    const [first, second] = await log.jobs("w");
    assert.match(first.worker, new RegExp(`:${process.pid}:[0-9a-f]{4}$`));
    assert.equal(second.worker, first.worker);
    thread.postMessage("stop");
    assert.deepEqual(await Promise.all([once(thread, "exit"), stop()]), [[0], undefined]);
    assert.deepEqual(await states(log), ["PENDING 0", "PENDING 0"]);
  },

  async inThread() {
    const stop = start(client.log("threads"), hang, { graceMs: 0 });
    await once(parentPort, "message");
    await stop();
  },
};

for (const name of scenario.split("+")) {
  await scenarios[name]();
  assert.deepEqual([warnings, listeners()], [[], [0, 0]], name);
}
setTimeout(() => assert.fail("a call or a timer keeps the process alive"), 15000).unref();
