"""Damages each file of a store in turn. Every way out of the store must be complete, or fail."""

import ctypes
import os
import pathlib
import random
import re
import shutil

import pytest

import archives
from damage import flip
from harness import Cluster, check, equal, put_back, sound, wait
from jobs import Jobs
from many_logs import carry, check_content, content, create, fill
from named_logs import SMALL_WAL, Logs
from operations import join, restored
from small_disks import small_disk
from stock_grpc import grpc

PLACES = ("start", "middle", "end", "missing")
WAYS = ("scrub", "verify", "clients", "backup", "seeding", "archive")
WITHOUT_DATA = ("IDENTITY", "LOG", "OPTIONS", "RESERVE")  # copies are made only if they are missing
TABLE_BYTES, RECORDS = 100 << 10, 80
JOBS = RECORDS + 3  # see Stage.load


def split_tables(t, store):
    """Rewrites a store as one level of small tables, the shape of a store with gigabytes."""
    library = ctypes.CDLL(re.search(r"/\S*librocksdb\S*", t.run("ldd", t.replogd).out.decode())[0])

    def call(name, *arguments):
        function = getattr(library, "rocksdb_" + name)
        function.restype, function.argtypes = ctypes.c_void_p, [ctypes.c_void_p] * len(arguments)
        return function(*arguments)

    options, how, error = call("options_create"), call("compactoptions_create"), ctypes.c_char_p()
    call("options_set_target_file_size_base", options, TABLE_BYTES)
    call("options_set_compression", options, 0)
    call("options_set_level_compaction_dynamic_level_bytes", options, 1)
    call("compactoptions_set_bottommost_level_compaction", how, 2)  # always
    db = call("open", options, bytes(store), ctypes.addressof(error))
    check(db, f"RocksDB opens the store: {error.value}")
    call("compact_range_opt", db, how, None, 0, None, 0)
    call("close", db)


def damage(path, place):
    if place == "missing":
        path.unlink()
    else:
        flip(path, max(path.stat().st_size - 1, 0) * PLACES.index(place) // 2, 1)


def ways_out(logs, has_noticed=lambda: False):
    """Returns functions that yield what a client gets."""
    def records(log, **fields):
        return ((r.seq, r.key, r.value) for m in logs.open("Read", log=log, **fields)
                for r in m.records if r.value != b"ready")

    def keys(log, **fields):
        return ((p.key, p.seq, p.value) for m in logs.open("Scan", log=log, **fields)
                for p in m.pairs)

    def jobs(log):  # the leader tries to read them until the deadline
        work = logs.channel.unary_unary("/replog.v1.Logs/Work", None, logs.pb.WorkReply.FromString)
        request = logs.pb.WorkRequest(log=log, consumer="w", take=RECORDS).SerializeToString()
        n_left = JOBS
        for _ in range(10):  # a reply is empty if they are still being read
            got = work(request, timeout=0.4 if has_noticed() else 20).jobs if n_left else []
            n_left -= len(got)
            yield from ((j.record.seq, j.record.value) for j in got)

    of_a_log = {
        "read": records,
        "read by time": lambda log: records(log, since_us=2),
        "scan": keys,
        "reverse scan": lambda log: keys(log, reverse=True),
        "get": lambda log: (logs("Get", log=log, key=b"%03d" % n).value
                            for n in range(0, RECORDS, 8)),
        "consumers": lambda log: ((c.name, c.next_seq, c.hold)
                                  for c in logs("ListConsumers", log=log).consumers),
        "jobs": jobs}
    return {"logs": lambda: ((i.name, i.id, i.retain_ms) for i in logs("ListLogs").logs),
            **{f"{name} of {log!r}": lambda way=way, log=log: way(log)
               for name, way in of_a_log.items() for log in ("", "keyed")}}


class Stage:
    """A cluster of one member, whose store has the only copy of its records."""

    def __init__(self, t):
        if os.geteuid() == 0:  # for hundreds of starts
            t.data_dir = os.path.join(t.dir, "tmpfs")
            small_disk(t.data_dir, 4096)
        self.t, self.where = t, archives.place(t)
        self.c = t.cluster(1, [*archives.options(self.where), "--store-write-buffer-bytes", "1M"])
        self.node, self.store = self.c[1], pathlib.Path(self.c[1].dir, "store")
        self.case, self.failed = "no damage", set()
        self.load()
        self.saved = t.copy(self.node, "saved")
        self.node.extra += ["--log-level", "debug"]
        check(self.start(), "the member starts")
        self.content = content(Logs(t, self.node))
        self.wanted = {name: list(way()) for name, way in ways_out(Logs(t, self.node)).items()}
        self.node.kill()
        t.nodes_may_end = True

    def load(self):
        """The newest table overwrites keys and deletes a log, which return if it is skipped."""
        def put_keys(step):
            return max(logs.put(log, b"%03d" % n, random.randbytes(3000))
                       for log in ("", "keyed") for n in range(0, RECORDS, step))

        logs = Logs(self.t, self.node)
        create(logs)
        for log in ("", "keyed"):
            Jobs(logs, log, first_seq=logs.put(log, b"")).create()
        carry(logs, self.node, put_keys(1))
        self.c.cli("checkpoint").ok()
        self.node.stop()
        split_tables(self.t, self.store)
        self.node.extra += ["--segment-bytes", "4M"]  # so that nothing is carried, and flushed
        check(self.start(), "the member starts")
        logs = Logs(self.t, self.node)
        put_keys(RECORDS // 2)
        logs("DeleteLog", log="plain")
        self.node.stop()
        check(len(list(self.store.glob("*.sst"))) > 5, "no compaction has merged the tables")

    def start(self, *options):
        pathlib.Path(self.node.log_path).write_bytes(b"")
        usual = self.node.extra
        self.node.extra = [*usual, *options]
        self.node.start().extra = usual
        self.until(lambda: "role=leader" in self.node.log())
        return self.node.alive() and self.c.leader()

    def until(self, condition):
        """The member ends if a compaction meets the damage."""
        wait(lambda: not self.node.alive() or condition(), 10, self.case, 0.01)

    def has_noticed(self):
        return re.search("store_damaged|fatal_error.*Corruption", self.node.log())

    # Each of these methods returns true if its way out was complete.

    def clients(self):
        failed = set()
        for name, way in ways_out(Logs(self.t, self.node), self.has_noticed).items():
            got, wanted = [], self.wanted[name]
            try:
                got.extend(way())
            except grpc.RpcError as e:
                sound(e.code().name in ("DATA_LOSS", "UNAVAILABLE", "DEADLINE_EXCEEDED"),
                      f"{self.case}: {name}: {e}")
                wanted = wanted[:len(got)]
                failed.add(name)
            sound(got == wanted, f"{self.case}: {name} is wrong, with {len(got)} of {len(wanted)}")
        self.failed |= failed
        return not failed

    def verify(self):
        """A run that the WAL still has is repaired on the way."""
        return self.c.cli("verify").rc == 0 and not self.has_noticed()

    def scrub(self):
        self.until(lambda: "scrub_finished" in self.node.log())
        return not self.has_noticed()

    def backup(self):
        t, path, results = self.t, pathlib.Path(self.t.data_dir, "backup"), []

        def has_ended():  # the command tries again until its timeout
            path.unlink(missing_ok=True)
            results.append(self.c.cli("backup", path, call_ms=200 << len(results)))
            return results[-1].rc == 0 or self.has_noticed()

        self.until(has_ended)
        is_made = results[-1].rc == 0
        equal(t.run(t.replog, "backup", "verify", path).rc == 0, is_made, f"{self.case}: verified")
        is_whole = is_made and not results[-1].json[0]["gaps"]
        if is_whole:
            self.check_copy(restored(t, path, "restored")[0][1])
        return is_whole

    def archive(self):
        self.c.cli("archive", "enable", "--keep-ms", "20000ms").ok()
        self.until(lambda: self.has_noticed() or archives.status(self.c).get("condition") == "ok")
        result, node = archives.restore(self.t, self.where, "from-archive")
        if result.rc == 0:
            Cluster(self.t, [node.start()]).leader()
            self.check_copy(node)
        return result.rc == 0

    def seeding(self):
        new = self.t.node(2)
        join(Cluster(self.t, [self.node]), new)
        self.c.cli("member", "add", "2", "--learner").ok()
        self.until(lambda: "store_filled" in new.log() or (
            "store_not_filled" in new.log() and self.has_noticed()))
        is_filled = "store_filled" in new.log()
        if is_filled and "records_not_repaired" in self.node.log():  # the copy must name that gap
            self.until(lambda: "records_lost" in new.log())
            is_filled = False
        if is_filled:
            check_content(self.t, new, self.content)
        new.kill()
        shutil.rmtree(new.dir)
        return is_filled

    def check_copy(self, node):
        got = content(Logs(self.t, node))
        equal([part for part in self.content if got.get(part) != self.content[part]], [],
              f"{self.case}: wrong parts of the copy")
        node.kill()
        shutil.rmtree(node.dir)

    def start_damaged(self, name, place, *options):
        put_back(self.saved, self.node.dir)
        shutil.rmtree(self.where[1])
        archives.place(self.t)
        damage(self.store / name, place)
        tables = set(self.store.glob("*.sst"))
        if self.start(*options):
            return True
        sound("status=DATA_LOSS" in self.node.last_word(), f"{self.case}: {self.node.last_word()}")
        sound(not self.start(), f"{self.case}: the second start succeeds")
        equal(tables - set(self.store.glob("*.sst")), set(), f"{self.case}: deleted tables")
        return False

    def check(self, name, place):
        """After a failure the member begins again, so that each way has to find the damage."""
        failed = set()
        for way in WAYS:
            self.case = f"{name}, {place}, {way}"
            options = ["--scrub-start-ms", "100"] * (way == "scrub")
            if not self.node.alive() and not self.start_damaged(name, place, *options):
                return
            if not getattr(self, way)():
                failed.add(way)
                wait(self.has_noticed, 10, f"{self.case}: the member reports the damage")
            if failed or way in WAYS[-2:]:
                self.node.kill()
            elif way == "clients" and place != "missing" and name.startswith(WITHOUT_DATA):
                self.node.kill()
                break
        sound(not failed or failed >= {"scrub", "verify"}, f"{name}, {place}: only {failed} fail")
        self.failed |= failed


@pytest.mark.timeout(600)
def test_every_way_out_of_a_damaged_store_is_complete_or_says_so(t):
    stage = Stage(t)
    store = pathlib.Path(stage.saved, "store")
    for path in sorted(filter(pathlib.Path.is_file, store.rglob("*"))):
        for place in PLACES if path.stat().st_size else ["missing"]:
            stage.check(str(path.relative_to(store)), place)
    wanted = {*WAYS, *(f"{way} of {log!r}" for way in ("read", "scan") for log in ("", "keyed"))}
    equal(wanted - stage.failed, set(), "ways that have met no damage")


def test_a_store_without_its_list_of_tables_keeps_them(t):
    c = t.cluster(1, SMALL_WAL)
    wanted, store = content(fill(t, c)), pathlib.Path(c[1].dir, "store")
    c.stop()
    for path in (store / "CURRENT", *store.glob("MANIFEST-*")):
        saved = path.read_bytes()
        path.unlink()
        for _ in range(2):
            check(c[1].start().wait_end() and "DATA_LOSS" in c[1].last_word(), c[1].last_word())
        path.write_bytes(saved)
    check_content(t, c[1].start(), wanted)


def test_a_member_replaces_a_store_that_lacks_a_file(t):
    c = t.cluster(3, SMALL_WAL, calm=True)
    wanted, node = content(fill(t, c)), c.others(c.leader())[0]
    for pattern in ("CURRENT", "MANIFEST-*", "*.sst"):
        node.stop()
        for path in pathlib.Path(node.dir, "store").glob(pattern):
            path.unlink()
        check_content(t, node.start(), wanted)
