"""Tests `replog topic` and `replog group` with the members of a release."""

from harness import equal
from operations import change
from versions import current, for_releases, install


@for_releases(min_level=10, max_level=10, is_long=True)
def topic_commands_need_a_new_leader(t, old):
    c = t.cluster(3, start=False, calm=True)
    for node in c.nodes:
        node.program = old.replogd
    c.start().ready()
    for line in ("topic create a", "topic describe a", "group seek g --to end"):
        c.cli(*line.split()).fails("UNIMPLEMENTED", "older than version 0.7")
    install(new := c.others(c.leader())[0], current(t))
    c.cli("topic", "create", "a", at=new).fails("UNIMPLEMENTED", "older than version 0.7")
    change(c, "lead", new.id)
    c.cli("topic", "create", "a", "--partitions", 2, at=new).ok()
    c.cli("group", "seek", "g", "--topic", "a", "--to", "end", at=new).ok()
    equal([x["partition_count"] for x in c.cli("topic", "list", at=c.others(new)[0]).ok().json],
          [2], "the topic at an older member")
    c.cli("verify").ok()
