// Drives KafkaJS for drivers.py: reads a job as JSON, and prints the records that it has written.
const { Kafka, CompressionTypes, logLevel } = require("kafkajs");

const job = JSON.parse(require("node:fs").readFileSync(0));
const kafka = new Kafka({ brokers: job.Bootstrap, logLevel: logLevel.NOTHING });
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

write().then((records) => console.log(JSON.stringify(records)));
