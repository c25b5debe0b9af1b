// Does the same as running.py with KafkaJS. Arguments: BOOTSTRAP TOPIC [GROUP].
const { createInterface } = require("node:readline");
const { Kafka, logLevel } = require("kafkajs");

const [broker, topic, groupId] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING });

async function write() {
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  for await (const value of createInterface({ input: process.stdin })) {
    await producer.send({ topic, messages: [{ value }] });
  }
}

async function read() {
  const consumer = kafka.consumer({ groupId });
  await consumer.subscribe({ topic });
  await consumer.run({ eachMessage: async (m) => process.stdout.write(`${m.message.value}\n`) });
}

(groupId ? read : write)();
