// An audit consumer: copies each record of the log into a file exactly once, as a line of JSON.
//
//     node audit.mjs ENDPOINTS NAME DIRECTORY       (client/node/README.md: how to install replog)
//
// A position in the cluster cannot change atomically with a local file. The program therefore saves
// a checkpoint of its own: the size of audit.jsonl, and the matching position in the log. After a
// crash it cuts the file to that size, and reads on from that position. The consumer NAME follows
// the checkpoint, and only keeps truncation from dropping later records.
//
// Run one process for each NAME and DIRECTORY. It may be killed at any time.
import fs from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, ReplogError } from "replog";

const CHECKPOINT_EVERY_MS = 1000;
const TEMPORARY = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED"];

/** @typedef {import("replog").Position & { sizeBytes: number }} Checkpoint */

/** Returns a line of JSON in which bigints are strings. @param {object} value */
function jsonLine(value) {
  return JSON.stringify(value, (_, v) => (typeof v === "bigint" ? String(v) : v)) + "\n";
}

/** Makes a file or directory durable. @param {string} path */
function sync(path) {
  const fd = fs.openSync(path, "r");
  fs.fsyncSync(fd);
  fs.closeSync(fd);
}

/** Replaces the checkpoint atomically, after the lines that it covers. @param {Checkpoint} state */
function save(state) {
  fs.fsyncSync(output);
  fs.writeFileSync("checkpoint.new", jsonLine(state));
  sync("checkpoint.new");
  fs.renameSync("checkpoint.new", "checkpoint.json");
  sync(".");
}

/** Returns the checkpoint, and removes all lines after it. @returns {Checkpoint} */
function recover() {
  const { size } = fs.fstatSync(output);
  if (size === 0 && !fs.existsSync("checkpoint.json"))
    save({ clusterId: 0n, nextSeq: 0n, sizeBytes: 0 });
  const { clusterId, nextSeq, sizeBytes } = JSON.parse(fs.readFileSync("checkpoint.json", "utf8"));
  if (size < sizeBytes)
    throw new Error(`audit.jsonl has ${size} bytes, expected ${sizeBytes}: restore it`);
  fs.ftruncateSync(output, sizeBytes);
  return { clusterId: BigInt(clusterId), nextSeq: BigInt(nextSeq), sizeBytes };
}

/**
 * Repeats an action during an outage. Other errors end the program: an audit must not skip
 * truncated records, or continue in a restored cluster.
 * @param {() => Promise<unknown>} action
 */
async function retry(action) {
  for (;;) {
    try {
      return await action();
    } catch (error) {
      if (!(error instanceof ReplogError && TEMPORARY.includes(error.status))) throw error;
      console.error(`audit: ${error.message}; retrying`);
      await sleep(1000);
    }
  }
}

/** Appends records to the file. Keys and values are in base64, because they can be binary. */
async function copyRecords() {
  for await (const { seq, timeUs, op, key, value, endsBatch } of reader) {
    const entry = { seq, timeUs, op, key: key.toString("base64"), value: value.toString("base64") };
    fs.appendFileSync(output, jsonLine(entry));
    if (endsBatch) written = { ...reader.position, sizeBytes: fs.fstatSync(output).size };
  }
}

/** Saves the progress, and only then releases the records for truncation. */
async function saveCheckpoints() {
  for (let savedSeq = 0n; ; await sleep(CHECKPOINT_EVERY_MS)) {
    const state = written;
    if (state.nextSeq === savedSeq) continue;
    save(state);
    await client.commitPosition(name, state);
    savedSeq = state.nextSeq;
  }
}

const [endpoints, name, directory] = process.argv.slice(2);
if (!directory) {
  console.error("usage: node audit.mjs ENDPOINTS NAME DIRECTORY");
  process.exit(2);
}
fs.mkdirSync(directory, { recursive: true });
process.chdir(directory);
sync("..");
const output = fs.openSync("audit.jsonl", "a");
let written = recover();

const client = new Client(endpoints);
await retry(() => client.createConsumer(name, { hold: true }));
const { clusterId, nextSeq } = written;
const start = nextSeq ? { clusterId, fromSeq: nextSeq } : { consumer: name };
const reader = client.read({ ...start, follow: true });
await Promise.all([retry(copyRecords), retry(saveCheckpoints)]);
