"""The operations, with the steps of the manual. Each takes a Crossing, and calls its `begin` and
its `cross`. Steps that differ among the rows belong in cells.py."""

import os
import random
import shutil

import archives
import cells
import pytest
import record_cells
from clocks import set_clock
from damage import flip_runs, flip_table
from harness import equal, free_port, needs, wait
from http_port import metric
from kafka_clusters import bootstrap
from model import Log
from named_logs import SMALL_WAL
from operations import LEVEL, change, takes_part, waits_at
from rows import records
from running import append
from small_disks import MIB, SMALL, free_mib, healthy_disk, small_disk
from stage import Stage
from standbys import take_in
from versions import NEWEST, release


def set_retention(x):
    """After the cells, a retention of 1 ms shows which data outlast their records."""
    def expire(row):
        for log in row.logs if row.topic else ():
            cells.set_log(row, log, 1)
            log.drop_before(log.end)

    def keep(row):
        for log in row.logs if row.topic else ():
            cells.set_log(row, log, 0)

    x.begin()
    x.cross()
    x.each("read", "check", expire, "check", keep)


def describe(x):
    """Differs from the next columns only in its cells."""
    x.begin()
    x.each("check")
    x.cross()


def create_topic(x):
    describe(x)


def list_and_abort_transaction(x):
    describe(x)


def seek_group(x):
    describe(x)


def delete_group(x):
    describe(x)


def set_topic(x):
    delete_topic(x)


def change_policy(x):
    x.begin()
    x.each("check")
    x.cross()


def delete_topic(x):
    x.begin()
    x.each("read")
    x.cross()


def truncate(x):
    x.begin()
    x.each("check")
    x.cross()


def delete_and_create(x):
    healthy_disk(x.t)
    for node in x.stage.c.nodes:
        node.dir = os.path.join(x.t.data_dir, os.path.basename(node.dir))
    x.begin()
    x.each("read")
    x.cross(x.rows)


def copy(x):
    """Each cell fills a twin of its row in another cluster, where new clients then work."""
    target = Stage(x.t, 1, "target").start()
    twins = {row: type(row)(target) for row in x.rows}
    x.begin()
    x.each("check")
    x.cross(twins)
    for step in ("check", "start", "write", "read", "check"):
        x.each(lambda row: getattr(twins[row], step)())


def copy_with_compression(x):
    """Differs from a copy only in its cells."""
    copy(x)


def topic_copy(x):
    """Likewise."""
    copy(x)


def import_from_kafka(x):
    """The Kafka port is the source of replog-import. Only its users stop for that."""
    program = os.path.join(os.path.dirname(x.t.replog), "replog-import")
    needs(os.path.exists(program), "replog-import was not built: no librdkafka-dev")
    target = Stage(x.t, 1, "target").start()
    x.begin()
    x.each("check", record_cells.stop_for_import)
    x.t.run(program, "finish", "-e", target.c.endpoints, "--bootstrap-server", bootstrap(x.stage.c),
            "--still", "1s", timeout=90).ok()
    x.cross(target)
    x.each(lambda row: row.topic and row.start_member())


def topic_produce(x):
    x.begin()
    x.each("check")
    x.cross()


def topic_consume(x):
    topic_produce(x)


def topic_get(x):
    topic_produce(x)


def library_topic(x):
    topic_produce(x)


def export_and_import(x):
    """Differs from a copy only in its cells."""
    copy(x)


def _restore_from(x, *source):
    """Replaces the stopped cluster."""
    for node in x.stage.c.nodes:
        x.stage.put_aside(node)
    x.t.run(x.t.replog, "restore", *source, "--dir", x.stage.c[1].dir, "--id", 1).ok()
    x.stage.grow_from_first()


def backup_and_restore(x):
    x.begin()
    x.stage.turn_over_wal()
    x.each("write")
    x.stage.cli("backup", file := os.path.join(x.t.dir, "backup")).ok()
    x.stage.cli("backup", "verify", file).ok()
    with x.undone():
        x.go_on()
        x.stage.c.stop()
    _restore_from(x, file)
    x.cross()


def recover(x):
    """The last member lacks the latest records and commits."""
    c = x.stage.c
    x.begin()
    c.wait_equal()
    equal(c[1].stop(), 0, "exit status of member 1")
    with x.undone():
        x.go_on()
        for node in c.nodes[1:]:
            node.kill()
            x.stage.put_aside(node)
    x.t.run(x.t.replog, "recover", c[1].dir).ok()
    x.stage.grow_from_first()
    x.cross()


def recover_from_damage(x):
    """Each directory lacks another part, so that no member can become whole by itself."""
    c = x.stage.c
    x.begin()
    x.stage.turn_over_wal()
    c.wait_equal()
    with x.undone():
        c.stop()
    shutil.rmtree(os.path.join(c[1].dir, "store"))
    for node, name in ((c[2], "VOTE"), (c[3], "MANIFEST")):
        os.unlink(os.path.join(node.dir, "wal", name))
    flip_table(c[2], 0.3)
    x.t.run(x.t.replog, "recover", *(node.dir for node in c.nodes), timeout=90).ok()
    for node in c.nodes[1:]:
        x.stage.put_aside(node)
    x.stage.grow_from_first()
    x.cross()


def archive(x):
    """Old records move to the archive. Then all machines are lost."""
    def grow(row):
        for log in row.partitions:
            for _ in range(3):
                append(row.client, log, [r._replace(value=r.value + noise)
                                         for r in records("large", size=50_000)])

    noise = random.Random(1).randbytes(350_000)  # keeps a compressed log large
    c, where = x.stage.c, archives.place(x.t)
    x.stage.configure(*archives.options(where))
    x.begin()
    c.cli("archive", "enable", "--keep-ms", "60s").ok()
    x.each(grow)
    x.stage.turn_over_wal()
    x.cross()
    x.go_on()
    archives.await_backup(c)
    for node in c.nodes:
        node.kill()
    _restore_from(x, *where)
    c.cli("archive", "enable").ok()
    x.each(cells.only_kafka_clients_go_on, "check")
    archives.await_backup(c)
    archives.check_is_sound(c)


def replace_member(x):
    """The leader loses its disk, copies a store, and leads again."""
    x.begin()
    x.stage.turn_over_wal()
    node = x.stage.c.leader()
    with x.traffic():
        node.kill()
        x.stage.put_aside(node)
        x.stage.c.leader()
        waits_at(x.stage.c, node.start().id)
        change(x.stage.c, "replace", node.id, "--wait")
        x.stage.lead(node)
    x.cross()


def _begin_with_standbys(x):
    """Returns the voters and the standbys, which have copied their stores."""
    x.stage.start().c.stop()  # the standbys would refuse `init`
    near, far = list(x.stage.c.nodes), x.stage.add_region()
    x.begin()
    x.stage.turn_over_wal()
    with x.traffic():
        for node in far:
            change(x.stage.c, "add", node.id, "--standby", "--wait")
    return near, far


@pytest.mark.long
def switch_regions(x):
    """The standbys become the voters, and then standbys again."""
    for region in reversed(_begin_with_standbys(x)):
        with x.traffic():
            done = x.stage.cli("standby", "switch").ok().json[0]
        equal(done["voters"], [node.id for node in region], "the voters")
        x.go_on()
    x.cross()


@pytest.mark.long
def promote_standbys(x):
    """The standbys lack the latest records and commits. The voters return as standbys."""
    c = x.stage.c
    near, far = _begin_with_standbys(x)
    x.each("check")
    c.wait_equal()
    for node in far:
        node.kill()
    with x.undone():
        x.go_on()
        for node in near:
            node.kill()
    c.nodes = [node.start() for node in far]
    wait(lambda: all(c.status(at=node) for node in far), 20, "the standbys answer")
    equal(c.cli("standby", "promote", "--yes").ok().json[0]["members"], [4, 5, 6], "the members")
    for node in near:
        x.stage.put_aside(node)
    take_in(c, near)
    x.stage.reconnect()
    x.cross()


def repair_damage(x):
    """One member loses its runs, and another one a part of a table. Then both repair the third.
    The index holds small runs, so a further log provides files."""
    def are_whole():
        return c.cli("verify").rc == 0

    c = x.stage.c
    x.begin()
    c.cli("log", "create", "bulk", "--no-kv").ok()
    c.cli("--log", "bulk", "append", "--file", "-", "--batch", 2,
          stdin=b"".join(b"\t%s\n" % os.urandom(8192).hex().encode() for _ in range(256))).ok()
    x.stage.turn_over_wal()
    c.stop()
    shutil.rmtree(os.path.join(c[1].dir, "store", "runs"))
    flip_table(c[2], 0.3)
    x.stage.configure(*SMALL_WAL, "--scrub-start-ms", "100")
    x.stage.start()
    with x.traffic():
        wait(lambda: "run_repaired" in c[1].log() and "store_filled" in c[2].log() and are_whole(),
             40, "both members are repaired", 0.3)
        flip_runs(c[3], [k / 50 for k in range(50)])
        wait(are_whole, 40, "the third member is repaired", 0.3)
    for node in c.nodes:
        x.stage.lead(node)
        x.go_on()
    x.cross()


def _restart_in_turn(x):
    """Checks the view after each restart, and again when the restarted member leads."""
    for node in x.stage.c.nodes:
        with x.traffic():
            x.stage.restart(node)
        x.each("check")
        x.stage.lead(node)
        x.go_on()


def align_time(x):
    """All clocks jump ahead, by less than any session or lease lasts, and the time follows."""
    def offset_ms():
        return x.stage.c.status()["clocks_offset_ms"]

    for node in x.stage.c.nodes:
        set_clock(node, 0)
    x.begin()
    with x.traffic():
        for node in x.stage.c.nodes:
            set_clock(node, 4)
        wait(lambda: offset_ms() > 3000, 10, "the difference", 0.1)
        equal(x.stage.cli("align-time", "--yes").ok().json[0]["action"], "step", "the action")
        wait(lambda: abs(offset_ms()) < 1000, 10, "the step", 0.1)
    x.cross()


def erase(x):
    """The members rewrite their files, and need them after a restart."""
    x.begin()
    with x.traffic():
        x.stage.cli("erase").ok()
    x.each("check")
    _restart_in_turn(x)
    x.cross()


@pytest.mark.long
def move_store(x):
    """Each member in turn gets a second volume. Then the first one loses it, and leads again."""
    x.begin()
    x.stage.turn_over_wal()
    for node in x.stage.c.nodes:
        with x.traffic():
            equal(node.stop(), 0, f"exit status of member {node.id}")
            shutil.move(os.path.join(node.dir, "store"), volume := f"{node.dir}.second")
            node.extra += ["--store-dir", volume]
            takes_part(x.stage.c, node.start())
        x.each("check")
    node = x.stage.c[1]
    with x.traffic():
        node.kill()
        shutil.rmtree(volume := f"{node.dir}.second")
        os.mkdir(volume)
        node.start()
        wait(lambda: "store_filled" in node.log(), 40, "the member has copied a store", 0.3)
        x.stage.lead(node)
    x.cross()


def read_at_followers(x):
    """Spreads the consumers. Then each member stops once, and leads once."""
    def followers_serve():
        x.go_on()
        return all(metric(node, "kafka_fetched_bytes_total") for node in x.stage.c.nodes)

    for node in x.stage.c.nodes:
        node.http_port = free_port()
    x.stage.configure(*SMALL_WAL, "--kafka-spread-reads", "on")
    x.begin()
    wait(followers_serve, 20, "all members serve consumers")
    x.stage.turn_over_wal()
    _restart_in_turn(x)
    x.cross()


def look_at_page(x):
    """Each member lists the backlog of the readers, and then its end."""
    for node in x.stage.c.nodes:
        node.http_port = free_port()
    x.stage.configure(*SMALL_WAL, "--http-log-names", "on")
    x.begin()
    for node in x.stage.c.nodes:
        x.cross(node)
    x.each("read")
    x.cross(x.stage.c.leader())


def upgrade(x):
    """Begins with the newest release, and ends with `replog upgrade`."""
    old = release(x.t, NEWEST)
    for node in x.stage.c.nodes:
        node.program = old.replogd
    x.stage.configure(*SMALL_WAL)
    new_rows = [row for row in x.rows if old.level < row.LEVEL]
    x.rows = [row for row in x.rows if row not in new_rows]
    Log.has_first_name = Log.hides_cut = old.level > 16
    x.begin()
    x.stage.turn_over_wal()
    for node in x.stage.c.nodes:
        node.program = None
    x.stage.configure(*SMALL_WAL)
    _restart_in_turn(x)
    Log.hides_cut = True
    x.each("check")
    wide_rows = [row for row in x.rows if row.log.address == row.topic and row.log.is_wide]
    x.rows = [row for row in x.rows if row not in wide_rows]  # their clients need other names now
    with x.traffic():
        done = x.stage.cli("upgrade").ok().json[0]
    Log.has_first_name = True
    x.rows += wide_rows
    x.each(lambda row: row in wide_rows and row.start_native())
    equal((done["previous_level"], done["feature_level"]), (old.level, LEVEL), "the levels")
    x.begin_rows(new_rows)
    x.cross()


def fill_disks(x):
    """Leaves less than half of the reserve."""
    disks = [node.dir for node in x.stage.c.nodes]

    def refuses_deletes():
        for disk in disks:  # again and again, because members free some files
            with open(f"{disk}/ballast", "ab") as ballast:
                ballast.write(bytes(max(0, free_mib(disk) - 8) * MIB))
        return "RESOURCE_EXHAUSTED" in probe("DELETE").text

    def probe(op):
        line = b'{"op":"%s","key":"a","value":""}\n' % op.encode()
        return x.stage.c.cli("--log", "probe", "append", "--file", "-", "--format", "json",
                             stdin=line, call_ms=1000)

    for node in x.stage.c.nodes:
        small_disk(node.dir, 240)
        node.dir += "/data"
    x.stage.configure(*SMALL, "--reserve-bytes", "40M")
    x.begin()
    x.each("check")
    x.stage.admin.create_log("probe")
    wait(lambda: all(refuses_deletes() for _ in range(3)), 20, "full disks")
    x.cross()
    for disk in disks:
        os.unlink(f"{disk}/ballast")
    wait(lambda: probe("PUT").rc == 0, 20, "space for appends")
    x.each(lambda row: row.producer and row.producer.flush())


def turn_on_tls(x):
    """Users that were made without TLS cannot work until their confirmation."""
    keys, options = x.stage.issue_certificates(row.name for row in x.rows)
    x.stage.write_access(x.rows)
    x.begin()
    x.stage.configure(*SMALL_WAL, *options, "--insecure")
    rows, x.rows = x.rows, [row for row in x.rows if row.name not in x.stage.passwords]
    _restart_in_turn(x)
    x.stage.use_certificates(keys)
    x.stage.reconnect()
    equal(x.stage.cli("user", "list").ok().json, [], "the users before the confirmation")
    x.stage.cli("acl", "confirm", "--yes").ok()
    x.rows = rows
    x.each("start")
    x.go_on()
    x.stage.configure(*SMALL_WAL, *options)
    _restart_in_turn(x)
    x.cross()


def revoke_right(x):
    """Each cell takes a right from its row, while the others keep theirs."""
    for node in x.stage.c.nodes:
        node.http_port = free_port()
    keys, options = x.stage.issue_certificates(row.name for row in x.rows)
    x.stage.write_access(x.rows)
    x.stage.configure(*SMALL_WAL, *options)
    x.stage.use_certificates(keys)
    x.begin()
    x.each("read")
    x.cross(x.rows)
