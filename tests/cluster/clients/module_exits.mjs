// Submits appends that nobody awaits, and ends in some way: module_exits.mjs ENDPOINTS WAY
import { Client, put } from "replog";

const [endpoints, way] = process.argv.slice(2);
const client = new Client(endpoints, { window: 8, ...(way === "timeout" && { timeoutMs: 500 }) });
const submit = (ack) => client.append([put(`${way}/${ack}`, "v")], { ack });

if (way === "timeout") {
  submit("quorum").catch((error) => console.log(error.status, error.outcome));
} else {
  await submit("quorum");
  for (let i = 0; i < 10; i++) ["leader", "quorum", "all"].forEach(submit);
}
if (way === "flush") await client.flush();
if (way === "exit" || way === "flush") process.exit(7);
