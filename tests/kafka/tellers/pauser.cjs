// A transactional producer with KafkaJS. Arguments: the brokers, and the client id. One line of
// input makes it send a record to the topic "a", and the next one commit. If that line is "cut", it
// first loses its connections.
const { once } = require("node:events");
const net = require("node:net");
const readline = require("node:readline");
const { Kafka, logLevel } = require("kafkajs");

const [brokers, clientId] = process.argv.slice(2);
const sockets = new Set();

function socketFactory({ host, port, onConnect }) {
  const socket = net.connect({ host, port }, onConnect);
  sockets.add(socket.on("close", () => sockets.delete(socket)));
  return socket;
}

async function main() {
  const kafka = new Kafka({ brokers: brokers.split(","), clientId, socketFactory,
    logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ transactionalId: "t" });
  let transaction;
  await producer.connect();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    if (line === "send") {
      transaction = await producer.transaction();
      await transaction.send({ topic: "a", messages: [{ value: "x" }] });
      console.log("sent");
      continue;
    }
    if (line === "cut") await Promise.all([...sockets].map((s) => once(s.end(), "close")));
    await transaction.commit();
    console.log("committed");
  }
}

main().catch((error) => console.log("error", error.type ?? error.message));
