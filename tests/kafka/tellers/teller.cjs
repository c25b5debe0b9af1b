// The teller with KafkaJS. teller.py describes its arguments and lines.
const { randomUUID } = require("node:crypto");
const { setTimeout } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const [brokers, group, id] = process.argv.slice(2);
const kafka = new Kafka({ brokers: brokers.split(","), clientId: id, logLevel: logLevel.NOTHING });
let turn = 0;

async function book(producer, { partition, message }) {
  const attempt = randomUUID();
  const transaction = await producer.transaction();
  for (const topic of ["debits", "credits"]) {
    await transaction.send({ topic, messages: [{ partition, key: message.key, value: attempt }] });
  }
  const partitions = [{ partition, offset: String(Number(message.offset) + 1) }];
  await transaction.sendOffsets({ consumerGroupId: group, topics: [{ topic: group, partitions }] });
  if (turn++ % 4 === 1) {
    await transaction.abort();
    return book(producer, { partition, message });
  }
  console.log("committing", attempt);
  await transaction.commit();
  console.log("committed", attempt);
}

// KafkaJS has no RequireStable. So the producer ends its predecessor's transaction before the
// consumer fetches the offsets.
async function work(producer, consumer) {
  await producer.connect();
  await (await producer.transaction()).abort();
  await consumer.subscribe({ topic: group, fromBeginning: true });
  await new Promise((_, fail) => {
    let hasFailed = false;
    const stop = (error) => { hasFailed = true; fail(error); };
    const eachMessage = async (transfer) => hasFailed || book(producer, transfer).catch(stop);
    consumer.on(consumer.events.CRASH, (event) => stop(event.payload.error));
    consumer.run({ autoCommit: false, eachMessage }).catch(stop);
  });
}

async function main() {
  for (; ; await setTimeout(500)) {
    const producer = kafka.producer({ transactionalId: id, transactionTimeout: 10000,
      idempotent: true, maxInFlightRequests: 1, retry: { retries: 5 } });
    const consumer = kafka.consumer({ groupId: group, sessionTimeout: 6000, heartbeatInterval: 400,
      maxWaitTimeInMs: 500, retry: { restartOnFailure: async () => false } });
    await work(producer, consumer).catch((error) => console.log("error", error.message));
    await Promise.allSettled([consumer.disconnect(), producer.disconnect()]);
  }
}

main();
