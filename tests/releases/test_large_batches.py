"""Tests released readers and their consumers with a batch that needs two replies."""

import pathlib

from extremes import append_all, cluster_from, from_json, fullest_batch, lead_in, same
from harness import equal
from named_logs import Logs
from test_programs import old_node_modules
from versions import for_releases, lines_of

# Each program prints that number of records, and commits only whole batches.
PYTHON = """import itertools, sys
from replog import Client
with Client(sys.argv[1]) as client, client.read(consumer="python") as reader:
    for record in itertools.islice(reader, int(sys.argv[2])):
        print(record.seq, int(record.ends_batch))
        if record.ends_batch:
            reader.commit()
"""
NODE = """import { Client } from "replog";
const client = new Client(process.argv[2]), reader = client.read({ consumer: "node" }), lines = [];
for await (const { seq, endsBatch } of reader) {
  if (endsBatch) reader.commit();
  if (lines.push(`${seq} ${Number(endsBatch)}`) === Number(process.argv[3])) break;
}
await reader.close();
await client.close();
console.log(lines.join("\\n"));
"""


def loaded(t):
    c = cluster_from(t, 1 << 40)
    logs = Logs(t, c[1])
    return c, logs, append_all(logs, "", [lead_in(), fullest_batch()])


@for_releases()
def a_divided_batch_reaches_the_command_line_of(t, old):
    c, logs, records = loaded(t)
    options = ["--markers"]  # with these, the library checks that no seq is missing
    if not old.is_0_1:
        logs("CreateConsumer", consumer={"name": "c"})
        options += ["--consumer", "c"]
    got = from_json(line for line in old.client_of(c).read(*options) if line["op"] == "PUT")
    same([r[:3] for r in got], [r[:3] for r in records], "records")
    if not old.is_0_1:
        equal(logs.seqs("", consumer="c"), [], "records after the position of the consumer")


@for_releases(min_level=2, is_long=True)
def a_divided_batch_reaches_the_modules_of(t, old):
    c, logs, records = loaded(t)
    wanted = [f"{seq} {int(ends_batch)}" for seq, _, _, ends_batch in records]
    main = pathlib.Path(t.dir, "main.mjs")
    main.write_text(NODE)
    main.with_name("node_modules").symlink_to(old_node_modules(t, old))
    for name, read in (("python", lambda n: old.python(PYTHON, c.endpoints, n)),
                       ("node", lambda n: lines_of(t.run("node", main, c.endpoints, n)))):
        logs("CreateConsumer", consumer={"name": name})
        same(read(len(wanted) - 1), wanted[:-1], f"all records but the last in {name}")
        same(read(len(wanted) - 1), wanted[1:], f"the unfinished batch in {name}")
        equal(logs.seqs("", consumer=name), [], f"records after the position of {name}")
