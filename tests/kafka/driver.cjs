// Drives KafkaJS for drivers.py: reads a job as JSON, and prints the records that it wrote or read.
const { Kafka, CompressionTypes, ConfigResourceTypes, logLevel } = require("kafkajs");
const { readFileSync } = require("node:fs");

const job = JSON.parse(readFileSync(0));
const login = ({ mechanism, user, password, ca }) => ({
  ssl: { ca: readFileSync(ca) },
  sasl: { mechanism: mechanism.toLowerCase(), username: user, password },
});
const kafka = new Kafka({
  brokers: job.Bootstrap,
  logLevel: logLevel.NOTHING,
  ...(job.Login && login(job.Login)),
});
const bytes = (text) => (text === null ? null : Buffer.from(text, "base64"));

function message(r) {
  const headers = {};
  for (const h of r.Headers) (headers[h.Key] ??= []).push(bytes(h.Value));
  const place = { timestamp: r.Timestamp, partition: r.Partition };
  return { key: bytes(r.Key), value: bytes(r.Value), headers, ...place };
}

async function write() {
  const producer = kafka.producer();
  await producer.connect();
  const answers = await producer.send({
    topic: job.Topic,
    messages: job.Records.map(message),
    compression: job.Codec ? CompressionTypes.GZIP : undefined,
  });
  await producer.disconnect();
  const next = Object.fromEntries(answers.map((a) => [a.partition, Number(a.baseOffset)]));
  return job.Records.map((r) => ({ ...r, Offset: next[r.Partition]++ }));
}

function record({ partition, message: m }) {
  const text = (data) => data?.toString("base64") ?? null;
  const Headers = Object.entries(m.headers).flatMap(([Key, values]) =>
    [values].flat().map((value) => ({ Key, Value: text(value) })));
  const place = { Timestamp: Number(m.timestamp), Partition: partition, Offset: Number(m.offset) };
  return { Key: text(m.key), Value: text(m.value), Headers, ...place };
}

// KafkaJS reads only in a group.
async function read() {
  const consumer = kafka.consumer({ groupId: job.Group ?? `reader-${process.pid}` });
  const records = [];
  await consumer.subscribe({ topic: job.Topic, fromBeginning: true });
  await new Promise((done, fail) => {
    const eachMessage = async (m) => records.push(record(m)) === job.Count && setImmediate(done);
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error));
    consumer.run({ eachMessage }).catch(fail);
  });
  await consumer.disconnect();
  return records;
}

// Creates a topic and a group with one name, returns their descriptions, and deletes them.
async function administer() {
  const admin = kafka.admin();
  const topic = job.Topic;
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic };
  const create = () => admin.createTopics({ topics: [{ topic }], waitForLeaders: false });
  const created = [await create(), await create()];
  const configEntries = [{ name: "retention.ms", value: "7200000" }];
  await admin.alterConfigs({ resources: [{ ...resource, configEntries }] });
  await admin.setOffsets({ groupId: topic, topic, partitions: [{ partition: 0, offset: "0" }] });
  const [{ partitions }] = await admin.fetchOffsets({ groupId: topic, topics: [topic] });
  const { resources } = await admin.describeConfigs({
    resources: [{ ...resource, configNames: ["retention.ms"] }],
  });
  const { groups: [{ state }] } = await admin.describeGroups([topic]);
  const { groups } = await admin.listGroups();
  await admin.deleteGroups([topic]);
  await admin.deleteTopics({ topics: [topic] });
  return [created, partitions[0].offset, resources[0].configEntries[0].configValue, state,
    groups.map((g) => g.groupId)];
}

const work = job.Admin ? administer : job.Count ? read : write;
work().then(
  (result) => process.stdout.write(JSON.stringify(result), () => process.exit()),
  (error) => process.stderr.write(`${error.name}: ${error.message}\n`, () => process.exit(1)));
