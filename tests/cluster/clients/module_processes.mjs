// Checks that children and worker threads of a program have sessions of their own.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import cluster from "node:cluster";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { Client, put } from "replog";

const [endpoints, role] = process.argv.slice(2);
const client = new Client(endpoints);

// The content is the same everywhere, so a shared session would take it for a repetition.
async function append() {
  for (let i = 0; i < 10; i++) await client.append([put("shared", "v")]);
}

await append();
if (!role) {
  const path = fileURLToPath(import.meta.url), args = [endpoints, "child"];
  cluster.setupPrimary({ args });
  const children = [fork(path, args), cluster.fork(), new Worker(path, { argv: args })];
  for (const [status] of await Promise.all(children.map((child) => once(child, "exit"))))
    assert.equal(status, 0);
  await append();
  let records = 0;
  for await (const _ of client.read({ prefix: "shared" })) records++;
  assert.equal(records, 50);
}
client.close();
if (cluster.isWorker) cluster.worker.disconnect();
