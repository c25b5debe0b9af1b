// The twin of library_load.py, with the same arguments. It measures the third of three equal runs,
// so that V8 has compiled the code.
import { randomBytes } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client, put } from "replog";

const [name, endpoints, logName, ...numbers] = process.argv.slice(3);
const [size, amount] = numbers.map(Number);
const client = new Client(endpoints), log = client.log(logName);
const values = Array.from({ length: 1000 }, () => randomBytes(size));
let nSent = 0, nGood = 0;
const onDone = (error) => { if (!error) nGood++; };
const onAppended = () => { nGood++; };

const loads = {
  async produce(end) {
    const producer = log.producer();
    do {
      for (const value of values) await producer.send(`user-${nSent++}`, value, onDone);
    } while (performance.now() < end);
    await producer.close();
  },
  async submit(end) {
    do {
      for (const value of values) {
        await client.ready();
        log.append([put(`user-${nSent++}`, value)]).then(onAppended);
      }
    } while (performance.now() < end);
    await client.flush();
    await nextTurn();
  },
  async read() {
    for await (const record of log.read()) if (record.value.length === size) nGood++;
  },
  async "read-batches"() {
    for await (const records of log.read().batches())
      for (const record of records) if (record.value.length === size) nGood++;
  },
};

for (let i = 0; i < 2; i++) await loads[name](performance.now() + 1000 * amount);
const before = nGood, began = performance.now(), used = process.cpuUsage();
await loads[name](began + 1000 * amount);
const { user, system } = process.cpuUsage(used), n = nGood - before;
console.log(JSON.stringify({
  records_per_s: 1000 * n / (performance.now() - began), processor_us: (user + system) / n,
  answered: nSent, errors: (name.startsWith("read") ? 3 * amount : nSent) - nGood }));
client.close();
