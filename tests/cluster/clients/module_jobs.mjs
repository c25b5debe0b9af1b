// Runs scenarios with workers of client/node: module_jobs.mjs ENDPOINTS NAME[+NAME] [ARGUMENT]
// None closes its client, so each also checks that a stopped worker lets the process end.
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, ConditionFailed, del, LeaseLost, put } from "replog";

const [endpoints, scenario, ...args] = process.argv.slice(2);
const fixedEndpoints = ["repeated", "denied", "ahead", "refused"].includes(scenario);
const client = new Client(endpoints, { timeoutMs: 60000, fixedEndpoints });
const invalid = { status: "INVALID_ARGUMENT" };
const leaseLost = { name: "LeaseLost", status: "ABORTED", outcome: "not-applied" };
process.on("warning", assert.ifError);
setTimeout(() => assert.fail("the scenario hangs"), 100000).unref();

/** Creates the consumer "w". The default log has an earlier record, with an empty key. */
async function create(log, settings = {}) {
  const end = log.read({ fromEnd: true });
  await end.ready();
  await log.createConsumer("w", { shared: true, nextSeq: end.position.nextSeq, ...settings });
}

/** Creates the consumer with jobs, and returns their seqs. */
async function fill(log, count, settings) {
  await create(log, settings);
  const writes = Array.from({ length: count }, (_, i) => put(`k${i}`, `v${i}`));
  const { firstSeq } = await log.append(writes);
  return writes.map((_, i) => firstSeq + BigInt(i));
}

/** Works like `fill`, and makes the leader read the jobs. It has only one of an idle consumer. */
async function fillReady(log, count, settings) {
  const seqs = await fill(log, 2 + count, settings), worker = log.work("w");
  for await (const job of worker) {
    if (job.seq === seqs[1]) worker.stop();
    await job.done();
  }
  return seqs.slice(2);
}

async function named(name) {
  await client.createLog(name);
  return client.log(name);
}

const loopOf = (worker) => worker[Symbol.asyncIterator]();
const next = async (loop) => (await loop.next()).value;
const states = async (log) => (await log.jobs("w")).map((job) => `${job.state} ${job.attempts}`);

async function until(holds) {
  while (!(await holds())) await sleep(10);
}

async function keys(log) {
  const found = [];
  for await (const { key } of log.read()) if (key.length) found.push(`${key}`);
  return found;
}

const scenarios = {
  async batches() {
    const log = await named("batches"), seqs = await fillReady(log, 14, { attempts: 1 });
    for (const size of [undefined, 0, 1.5, 257])
      assert.throws(() => log.work("w").batches(size), invalid);
    const loop = loopOf(log.work("w").batches(4)), first = await next(loop);
    assert.deepEqual(first.map((job) => job.seq), seqs.slice(0, 4));
    await first[0].done();
    assert.equal((await states(log)).filter((state) => state === "LEASED 1").length, 3);
    await log.skipJob("w", seqs[1]);
    await Promise.all([first[2].done([put("result", "")], { log: client }),
      assert.rejects(first.done(), { ...leaseLost, seq: seqs[1] })]);
    assert.deepEqual(first.map((job) => job.signal.aborted), [false, true, false, false]);

    const forgotten = await next(loop), last = await next(loop);
    await assert.rejects(forgotten.done(), { status: "FAILED_PRECONDITION" });
    await Promise.all([last.done(), loop.return()]);
    assert.deepEqual(await states(log), [...Array(4).fill("PARKED 1"), "PENDING 0", "PENDING 0"]);
  },

  async batchResults() {
    const log = await named("batch-results");
    await fillReady(log, 2, { attempts: 1 });
    for await (const batch of log.work("w").batches(2)) {
      await assert.rejects(batch.done([put("result", "")]), invalid);
      const single = batch[0].done([put("result", "")], { conditions: [{ key: "k", seq: 1n }] });
      await Promise.all([assert.rejects(single, ConditionFailed), batch.done()]);
      break;
    }
    assert.deepEqual(await states(log), ["PARKED 1"]);
  },

  // The argument is the lease.
  async batchRenewal() {
    const log = await named("batch"), leaseMs = Number(args[0]);
    await fillReady(log, 3, { leaseMs });
    for await (const batch of log.work("w").batches(3)) {
      await log.skipJob("w", batch[0].seq);
      await until(() => batch[0].lost);
      await sleep(1.5 * leaseMs);
      await assert.rejects(batch.done(), leaseLost);
      assert.deepEqual(batch.map((job) => job.lost), [true, false, false]);
      assert.deepEqual(await states(log), []);
      break;
    }
  },

  async mistakes() {
    for (const options of [{ ordered: true }, { leaseMs: 500 }, { shared: true, lease_ms: 500 },
      ...[99, 500n, 2 ** 32 + 500].map((leaseMs) => ({ shared: true, leaseMs })),
      ...[0, 1.5].map((attempts) => ({ shared: true, attempts }))])
      await assert.rejects(client.createConsumer("w", options), invalid);
    for (const call of [[], ["a b"], ["w", { take: 2 }], ["w", { signal: new AbortController() }]])
      assert.throws(() => client.work(...call), invalid);
    for (const seq of [0n, 1, null]) await assert.rejects(client.retryJobs("w", seq), invalid);
    await assert.rejects(client.skipJob("w"), invalid);

    await fill(client, 1);
    await client.createConsumer("plain");
    await assert.rejects(next(loopOf(client.work("missing"))), { status: "NOT_FOUND" });
    await assert.rejects(next(loopOf(client.work("plain"))), { status: "FAILED_PRECONDITION" });
    const worker = client.work("w"), writes = [put("k", "v")];
    for await (const job of worker) {
      assert.throws(() => loopOf(worker), /only one loop/);
      for (const call of [writes, [writes, { ack: "leader" }], [writes, { log: "name" }],
        [writes, client], [writes, client.log("results")],
        [writes, { log: new Client(endpoints) }], [[], { conditions: [{ key: "k", seq: 0n }] }]])
        await assert.rejects(job.done(...call), invalid);
      assert.equal(await job.done([]), undefined);
      await assert.rejects(job.release(), /already done or released/);
      break;
    }
  },

  async management() {
    const log = await named("q"), settings = { ordered: true, leaseMs: 60000, attempts: 1 };
    const seqs = await fill(log, 3, settings);
    for await (const job of log.work("w")) {
      if (job.seq === seqs[0]) await job.release();
      if (job.seq === seqs[2]) break;
    }
    assert.deepEqual(await states(log), Array(3).fill("PARKED 1"));
    const [{ shared, ordered, leaseMs, attempts, jobs }] = await log.listConsumers();
    assert.deepEqual({ shared, ordered, leaseMs, attempts }, { shared: true, ...settings });
    assert.deepEqual([jobs.waiting, jobs.open, jobs.parked], [0n, 0n, 3n]);
    assert.equal(await log.retryJobs("w", seqs[0]), 1n);
    await assert.rejects(log.retryJobs("w", seqs[0]), { status: "FAILED_PRECONDITION" });
    await log.skipJob("w", seqs[0]);
    await assert.rejects(log.skipJob("w", seqs[0]), { status: "NOT_FOUND" });
    assert.equal(await log.retryJobs("w"), 2n);
    assert.deepEqual(await states(log), Array(2).fill("PENDING 0"));
  },

  async renewal() {
    const leaseMs = Number(args[0]), seqs = await fill(client, 3, { leaseMs });
    const loops = [0, 1].map(() => loopOf(client.work("w")));
    const held = await next(loops[0]), finished = await next(loops[1]);
    await finished.done(); // leases the third job ahead
    const conditions = [{ key: "k", seq: 1n }];
    await assert.rejects(held.done([put("k", "")], { conditions }), ConditionFailed);
    await sleep(1.3 * leaseMs);
    assert.deepEqual(await states(client), ["LEASED 1", "LEASED 1"]);
    const ahead = await next(loops[1]);
    assert.deepEqual([held.seq, held.op, `${held.key}`, `${held.value}`, ahead.seq, ahead.attempt],
      [seqs[0], "PUT", "k0", "v0", seqs[2], 1]);
    await Promise.all([held.done(), ahead.done()]);
    assert.deepEqual([held.lost, finished.lost, await states(client)], [false, false, []]);
  },

  async denied() {
    await fill(client, 1, { leaseMs: 1500 });
    const job = await next(loopOf(client.work("w")));
    await until(() => job.lost);
    assert.match(job.signal.reason.message, /from the proxy/);
  },

  /** On a slow link, the results take longer than the lease. */
  async upload() {
    await fill(client, 1, { leaseMs: 2000, attempts: 1 });
    const out = await named("out");
    for await (const job of client.work("w")) {
      await job.done([put("k", Buffer.alloc(2 ** 20))], { log: out });
      break;
    }
    assert.deepEqual(await states(client), []);
  },

  async lost() {
    const log = await named("q"), [seq] = await fill(log, 1, { leaseMs: 100, attempts: 100 });
    const loop = loopOf(log.work("w")), blocked = await next(loop);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
    await until(() => blocked.lost);
    assert.ok(blocked.signal.reason instanceof LeaseLost);
    await assert.rejects(blocked.done(), { ...leaseLost, seq });
    const again = await next(loop);
    assert.ok(again.seq === seq && again.attempt > 1 && again.token > blocked.token);
    await log.deleteConsumer("w");
    await until(() => again.signal.aborted);
    await assert.rejects(loop.next(), { status: "NOT_FOUND" });

    // With a long lease, only the call that ends it notices the loss.
    await fill(client, 3, { leaseMs: 3600000 });
    const ends = [(j) => j.done([put("late", "")]), (j) => j.done(), (j) => j.release()];
    for await (const job of client.work("w")) {
      await client.skipJob("w", job.seq);
      await Promise.all([client.append([put("before", "")]),
        assert.rejects(ends.shift()(job), leaseLost), client.append([put("after", "")])]);
      assert.ok(job.lost && job.signal.aborted);
      if (!ends.length) break;
    }
    assert.deepEqual((await keys(client)).slice(3), Array(3).fill(["before", "after"]).flat());
  },

  async results() {
    const [log, other] = [await named("q"), await named("other")];
    await fill(log, 3);
    const loop = loopOf(log.work("w"));
    await (await next(loop)).done([put("default", "")], { log: client });
    const job = await next(loop), writes = [put("other", "")];
    const when = (seq) => ({ log: other, conditions: [{ key: "other", seq }] });
    await assert.rejects(job.done(writes, when(1n)), ConditionFailed);
    await assert.rejects(job.done(writes, { log: client.log("missing") }), /there is no log/);
    const { firstSeq } = await job.done(writes, when(0n));
    assert.equal((await other.get("other")).seq, firstSeq);
    await (await next(loop)).done([del("own")]);
    const result = await next(loop);
    assert.deepEqual([result.op, `${result.key}`], ["DELETE", "own"]);
    await result.done();
    assert.deepEqual([await keys(client), await keys(other), await states(log)],
      [["default"], ["other"], []]);
  },

  async stops() {
    const failure = new Error("of the program");
    const ways = {
      break: () => true,
      throw: () => assert.ifError(failure),
      stop: (worker) => worker.stop(),
      abort: (_, controller) => controller.abort(),
    };
    for (const [name, stop] of Object.entries(ways)) {
      const log = await named(name), controller = new AbortController();
      await fill(log, 2);
      const worker = log.work("w", { signal: controller.signal });
      try {
        for await (const job of worker) {
          const done = job.done(); // the loop waits for it, and returns the job that it brings
          done.catch(assert.ifError);
          if (stop(worker, controller)) break;
        }
      } catch (error) {
        assert.equal(error.actual, failure);
      }
      assert.deepEqual(await states(log), ["PENDING 0"], name);
    }

    // A stop during the call for a job leaves no lease, and costs no attempt.
    const log = client.log("stop");
    for (let i = 0; i < 5; i++) {
      const worker = log.work("w"), step = loopOf(worker).next();
      for (let ticks = 0; ticks < 4 * i; ticks++) await undefined;
      worker.stop();
      assert.ok((await step).done);
      await until(async () => `${await states(log)}` === "PENDING 0");
    }
    assert.ok((await loopOf(log.work("w", { signal: AbortSignal.abort() })).next()).done);
    const worker = log.work("w");
    for await (const job of worker) {
      worker.stop();
      await job.done();
    }

    const loop = loopOf(log.work("w")), waiting = loop.next();
    await log.jobs("w");
    await loop.return();
    assert.ok((await waiting).done);
    const closed = new Client(endpoints);
    const waits = Array.from({ length: 40 },
      () => assert.rejects(loopOf(closed.log("stop").work("w")).next(), { status: "CANCELLED" }));
    await closed.logs();
    closed.close();
    await Promise.all(waits);
  },

  // More workers than a connection has calls, and more jobs than a page of the list.
  async many() {
    const controller = new AbortController(), count = 1020, held = new Set();
    const aborted = once(controller.signal, "abort");
    await create(client, { leaseMs: 600000 });
    const loops = Array.from({ length: 1100 }, async () => {
      for await (const job of client.work("w", { signal: controller.signal })) {
        held.add(job.seq);
        await aborted;
        await job.done();
      }
    });
    const seqs = await fill(client, count);
    await until(() => held.size === count);
    assert.deepEqual((await client.jobs("w")).map((job) => job.seq), seqs);
    controller.abort();
    await Promise.all(loops);
    assert.deepEqual(await states(client), []);
  },

  // One worker holds a job and another one waits, while the test kills the leader.
  async failover() {
    const [log, results] = [await named("q"), await named("results")];
    await fill(log, 1, { leaseMs: 6000 });
    const held = await next(loopOf(log.work("w")));
    const impatient = new Client(endpoints, { timeoutMs: 1 }).log("q");
    const waiting = next(loopOf(impatient.work("w")));
    const killed = once(process.stdin.resume(), "end");
    console.log("ready");
    await killed;
    await held.done([put("held", "")], { log: results });
    await log.append([put("later", "")]);
    const later = await waiting;
    assert.deepEqual([`${later.key}`, later.attempt, held.lost, await keys(results)],
      ["later", 1, false, ["held"]]);
  },

  // Nothing but the worker keeps the process alive.
  async waits() {
    await create(client);
    const worker = client.work("w");
    process.once("SIGTERM", () => worker.stop());
    console.log("ready");
    for await (const job of worker) {
      await job.done();
      if (job.key.length) console.log(`${job.key}`);
    }
    console.log("stopped");
  },

  // The test lets a proxy drop two replies to `done`.
  async ahead() {
    await fill(client, 5, { leaseMs: 600000 });
    await (await next(loopOf(client.work("w")))).done();
    assert.deepEqual((await states(client)).filter((s) => s !== "PENDING 0"), ["LEASED 1"]);
  },

  // The test lets a proxy refuse all calls for a job, until the warning.
  async refused() {
    const warnings = [];
    process.removeAllListeners("warning").on("warning", (warning) => warnings.push(warning));
    const seqs = await fill(client, 2);
    const jobs = Promise.all(seqs.map(() => next(loopOf(client.work("w")))));
    const now = performance.now.bind(performance);
    for (let aheadMs = 0; !warnings.length; await sleep(100)) {
      aheadMs += 2000;
      // Node 18 refuses an assignment.
      const value = () => now() + aheadMs;
      Object.defineProperty(performance, "now", { value, configurable: true });
    }
    await sleep(600); // for further refusals
    console.log("ready");
    assert.deepEqual(new Set((await jobs).map((job) => job.seq)), new Set(seqs));
    assert.deepEqual(warnings.map((warning) => warning.code), ["REPLOG_WORKER_FAILING"]);
    assert.match(warnings[0].message, /consumer w .*RESOURCE_EXHAUSTED.*from the proxy/);
  },

  // The test lets a proxy drop the first reply to each change.
  async repeated() {
    const seqs = await fill(client, 3, { attempts: 1 });
    const jobs = [];
    for (const _ of seqs) jobs.push(await next(loopOf(client.work("w"))));
    await jobs[0].done();
    await jobs[1].release();
    await jobs[2].done([put("result", "")]);
    assert.equal(await client.retryJobs("w", seqs[1]), 1n);
    await client.skipJob("w", seqs[1]);
    assert.ok((await client.jobs("w")).every((job) => job.seq > seqs[2]));
    assert.deepEqual((await keys(client)).slice(3), ["result"]);
  },
};

for (const name of scenario.split("+")) await scenarios[name]();
setTimeout(() => assert.fail("a call or a timer keeps the process alive"), 15000).unref();
