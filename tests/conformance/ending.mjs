// Writes records, and ends in some way. test_conformance_exits.py describes the arguments.
import { writeSync } from "node:fs";
import { isMainThread, Worker } from "node:worker_threads";
import { Client, put } from "replog";

const argv = process.argv.slice(2), [endpoints, name, way, kind] = argv;
const timeoutMs = Number(argv[4]), client = new Client(endpoints, { timeoutMs });
const log = client.log(name), producer = log.producer({ timeoutMs });

function write() {
  const promises = Array.from({ length: 20 }, (_, n) => `${way}/${kind}/${n}`)
    .map((key) => (kind === "producer" ? producer.send(key, "") : log.append([put(key, "")])));
  writeSync(1, "written\n");
  return promises;
}

function writeAndExit(status) {
  write();
  process.exit(status);
}

function inWorker(work) {
  if (!isMainThread) work();
  else new Worker(new URL(import.meta.url), { argv }).on("exit", (status) => process.exit(status));
}

const ways = {
  "return": write,
  "exit": () => writeAndExit(0),
  "status-7": () => writeAndExit(7),
  async "block"() {
    write();
    await producer[Symbol.asyncDispose](); // older versions lack the syntax `await using`
  },
  async "flush"() {
    write();
    await client.flush();
    process.exit(0);
  },
  async "close-client"() {
    write();
    await client.close();
    process.exit(0);
  },
  "close-without-await"() {
    write();
    client.close();
    process.exit(0);
  },
  "thread": () => inWorker(write),
  "exit-in-thread": () => inWorker(writeAndExit),
  "before-exit": () => process.once("beforeExit", write),
  "write-in-handler": () => process.on("exit", write),
  "close-in-handler"() {
    process.on("exit", () => client.close());
    writeAndExit(0);
  },
  "sigterm"() {
    process.on("SIGTERM", () => process.exit(0));
    write();
    process.kill(process.pid);
  },
  async "handled"() {
    await Promise.allSettled([...write(), producer.close()]);
    process.exit(0);
  },
};
process.on("exit", () => writeSync(1, "cleaned up\n"));
await ways[way]();
