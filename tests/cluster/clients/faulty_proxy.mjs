// An HTTP/2 proxy in front of one member, which answers calls itself on request.
//
//     node faulty_proxy.mjs PORT MEMBER
//
// Each line of the input is a JSON array of faults, which replaces the earlier ones. The proxy then
// ends open append streams, and prints how many faults of the last line were left. A fault has:
//
//     method    the calls to which it applies
//     always    true: all of them; otherwise the next one
//     after     the number of replies that the member sends first, and the client never receives
//     passes    the number of replies before these, which the client does receive
//     replace   two texts of equal length: the member receives the second one instead of the first
//     http      answers with this status and an HTML page of `pageBytes`,
//     reset     or resets the stream with this code,
//     grpc      or ends with this status: after the message `reply` (hex), with the trailers
//               `outcome` and `cause`
//
// For a line with a JSON string, it prints how many messages it has forwarded for that method.
import http2 from "node:http2";
import { createInterface } from "node:readline";

const [port, member] = process.argv.slice(2);
const appendStreams = new Set();
const forwarded = {};
const ignore = () => {};
let faults = [];

function frame(message) {
  const header = Buffer.alloc(5);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}

/** Returns a listener for data, which passes on whole gRPC messages with their headers. */
function messages(onMessage) {
  let rest = Buffer.alloc(0);
  return (data) => {
    rest = Buffer.concat([rest, data]);
    for (let size; rest.length >= 5 && rest.length >= (size = 5 + rest.readUInt32BE(1)); ) {
      onMessage(rest.subarray(0, size));
      rest = rest.subarray(size);
    }
  };
}

function write(stream, message) {
  if (stream.destroyed || stream.writableEnded) return;
  if (!stream.headersSent)
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
  if (message) stream.write(message);
}

function finish(stream, trailers) {
  if (stream.destroyed || stream.writableEnded) return;
  write(stream);
  stream.on("wantTrailers", () => stream.sendTrailers(trailers)).end();
}

function answer(stream, { http, pageBytes = 100, reset, grpc, reply, outcome, cause }) {
  if (stream.destroyed || stream.writableEnded) return;
  if (reset !== undefined) return stream.close(reset);
  if (http) {
    stream.respond({ ":status": http, "content-type": "text/html" });
    return stream.end("<html>".padEnd(pageBytes));
  }
  if (reply !== undefined) write(stream, frame(Buffer.from(reply, "hex")));
  finish(stream, { "grpc-status": grpc, "grpc-message": "from the proxy",
    ...(outcome && { "replog-outcome": outcome }), ...(cause && { "replog-cause": cause }) });
}

function forward(stream, headers, first) {
  const method = headers[":path"].split("/").at(-1);
  const fault = faults.find((f) => f.method === method);
  if (fault && !fault.always) faults.splice(faults.indexOf(fault), 1);
  const { after = 0, passes = 0, replace } = fault ?? {};
  if (fault && !after && !passes) {
    answer(stream, fault);
    return undefined;
  }
  const connection = http2.connect(`http://${member}`).on("error", ignore);
  const call = connection.request({ ...headers, ":authority": member }).on("error", ignore);
  let replies = 0, trailers = { "grpc-status": 14 };
  const keep = (fields) => fields["grpc-status"] && (trailers = Object.fromEntries(
    Object.entries(fields).filter(([name]) => /^(grpc|replog)-/.test(name))));
  call.on("response", keep).on("trailers", keep);
  call.on("data", messages((message) => {
    if (++replies <= passes || !fault) write(stream, message);
    if (fault && replies === passes + after) answer(stream, fault);
  }));
  call.on("end", () => finish(stream, trailers));
  stream.on("end", () => call.end()).on("close", () => connection.destroy());
  if (method === "AppendStream") appendStreams.add(stream);
  const send = (message) => {
    if (replace && message.includes(replace[0]))
      message.write(replace[1], message.indexOf(replace[0]));
    forwarded[method] = (forwarded[method] ?? 0) + 1;
    call.write(message);
  };
  send(first);
  return send;
}

http2.createServer().on("stream", (stream, headers) => {
  let send;
  stream.on("error", ignore).on("close", () => appendStreams.delete(stream));
  stream.on("data", messages((message) => {
    if (send) send(message);
    else send = forward(stream, headers, message) ?? ignore;
  }));
}).listen(Number(port), "127.0.0.1", () => console.log("listening"));

for await (const line of createInterface({ input: process.stdin })) {
  if (line.startsWith('"')) {
    console.log(forwarded[JSON.parse(line)] ?? 0);
    continue;
  }
  for (const stream of appendStreams) answer(stream, { grpc: 14, outcome: "not-applied" });
  console.log(faults.length);
  faults = JSON.parse(line);
}
process.exit();
