// Calls replog over TLS with the gRPC library for Node. test_tls.py installs that and runs this.
// usage: node stock_client.js ADDRESS DIR NAME
//   DIR   has ca.crt, and the client's NAME.crt and NAME.key; NAME "-": none
// Prints the result of each call, as stock_client.cc does.
"use strict";
const fs = require("fs");
const path = require("path");
const { checkServerIdentity } = require("tls");
const { promisify } = require("util");
const grpc = require("@grpc/grpc-js");
const loader = require("@grpc/proto-loader");

const proto = path.join(__dirname, "../../../proto/replog.proto");
const options = { keepCase: true, longs: Number, defaults: true };
const { Log } = grpc.loadPackageDefinition(loader.loadSync(proto, options)).replog.v1;
const [address, dir, name] = process.argv.slice(2);

function credentials() {
  const read = (file) => fs.readFileSync(path.join(dir, file));
  const own = name === "-" ? [null, null] : [read(`${name}.key`), read(`${name}.crt`)];
  return grpc.credentials.createSsl(read("ca.crt"), ...own, {
    checkServerIdentity: (_, peer) => checkServerIdentity(address.split(":")[0], peer),
  });
}

// A call may take 20 s, because the machine may be busy.
const soon = () => ({ deadline: Date.now() + 20000 });

async function run(log) {
  const call = (method, request) => promisify(log[method]).call(log, request, soon());
  const records = ["a", "b"].map((key) => ({ key: Buffer.from(key), value: Buffer.from("1") }));
  const done = await call("Append", { records, batch: true });
  console.log(`append ${done.last_seq - done.first_seq}`);
  console.log(`get ${(await call("Get", { key: Buffer.from("b") })).value}`);
  const got = [];
  for await (const reply of log.Read({}, soon()))
    for (const { key, value } of reply.records) if (key.length) got.push(` ${key}=${value}`);
  console.log(`read${got.join("")}`);
  // An empty request: the trailers report that nothing was appended.
  const error = await call("Append", {}).catch((e) => e);
  console.log(`error ${error.code} ${error.metadata.get("replog-outcome")[0]}`);
}

// Recent versions of Node refuse an IP address as SNI.
const log = new Log(address, credentials(), { "grpc.ssl_target_name_override": "replog" });
run(log)
  .catch((e) => {
    console.log(`failed ${e.code} ${e.details}`);
    process.exitCode = 1;
  })
  .finally(() => log.close());
