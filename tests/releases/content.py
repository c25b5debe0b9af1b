"""Fills a cluster of a release with every kind of data, and finds that data again later."""

import glob

import archives
from harness import becomes, check, checkpoint_of, equal, sound, wait
from jobs import HOUR_MS, Jobs, new_queue
from many_logs import carry
from named_logs import Logs
from topics import FIRST_OFFSET, LOAD, Topics, add_large_and_compacted, check_large_and_compacted
from transactions import ABORTED, OPEN, Transactions
from kafka_clusters import LOGINS
from users import add_user, check_login, rights_of
from versions import current, missing

SMALL_SEGMENTS = ["--segment-bytes", "128K"]
# Prints the number of appends of the session's predecessors, and adds two.
WRITER = """import sys, replog
with replog.Client(sys.argv[1], session_name=sys.argv[2]) as client:
    print(client.session().last_sequence)
    client.append(replog.put("", "first"))
    client.append(replog.put("", "second"))
"""
SESSIONS = ("truncated", "in-the-log")
# Figures of a log that change without an append.
DRIFTING = ("records_per_s", "bytes_per_s", "key_bytes", "archived_bytes")


def options_of(old):
    """Returns the options of members whose Content is to have all features of a release."""
    if old.level < 7:
        return SMALL_SEGMENTS
    return [*SMALL_SEGMENTS, *archives.place(old.t), "--local-bytes", "1M", *LOGINS * old.has_users]


def consumers_of(c, *log):
    """Returns the consumers of a log with their jobs. Leaves out ages, and the backlog in the
    default log, which rises with each append."""
    found = c.cli(*log, "consumer", "list").ok().json
    for consumer in found:
        for key in ("oldest_ms",) if log else ("oldest_ms", "lag", "waiting"):
            consumer.pop(key, None)
        if consumer.get("shared"):
            consumer["jobs"] = c.cli(*log, "consumer", "jobs", consumer["name"]).ok().json
    return found


def omit_deleted(logs):
    """Removes the records before a start offset, which releases up to 0.8 show to their readers."""
    log = logs.get("orders#1")
    if log and log["records"] and log["info"]["records"] == log["info"]["appended_records"]:
        del log["records"][:FIRST_OFFSET]
        log["info"]["first_seq"] = log["records"][0]["seq"]
        log["info"]["records"] -= FIRST_OFFSET
    return logs


def log_option(c, name):
    """Returns the option for a log. The first of several partitions has its own name from 0.9."""
    has_first_name = name == "orders" and c.status().get("feature_level", 0) > 16
    return "--log", name + "#0" * has_first_name


def named_logs_of(c, node):
    """Returns the settings, records, keys, consumers and timers of the named logs on one member.
    Leaves out the logs that running clients of Kafka change, or in which readers wait."""
    found = {}
    for info in c.cli("log", "list").ok().json:
        if info["name"].startswith(("#kafka", LOAD, OPEN)):
            continue
        log = log_option(c, info["name"])
        # A read with markers from the beginning would fail at kept records.
        start = ("--from", info["first_seq"]) * (info["records"] < info["appended_records"])
        found[info["name"]] = {
            "info": {key: value for key, value in info.items() if key not in DRIFTING},
            "records": c.read(*log, "--markers", *start, at=node, local=True),
            "keys": info["no_kv"] or c.cli(*log, "scan", "--stale", at=node).ok().json[:-1],
            "consumers": consumers_of(c, *log),
            "timers": c.cli(*log, "timer", "list").ok().json if info.get("timers") else []}
    return omit_deleted(found)


def check_offsets(c, node, logs):
    """Checks that the offsets of named_logs_of count all records that each log has ever had."""
    for name, log in logs.items():
        records = [r for r in log["records"] if r["op"] in ("PUT", "DELETE")]
        end = log["info"]["appended_records"]
        offsets = [n for n in range(end) if n not in ABORTED.get(name, ())]
        equal([r["offset"] for r in records], offsets[len(offsets) - len(records):], f"log {name}")
        for r in records[3::100]:
            (found,) = c.read(*log_option(c, name), "--from-offset", r["offset"], "--count", 1,
                              at=node, local=True)
            equal(found["seq"], r["seq"], f"offset {r['offset']} of log {name}")


def fill_named_logs(c):
    """Creates logs with every kind of state, and lets the default log move into the store."""
    def append(log, lines):
        return c.cli("--log", log, "append", "--file", "-", "--batch", 10,
                     stdin="\n".join(lines).encode()).ok().json[-1]["last_seq"]

    for log in ("gone", "unused", "emptied", "a/keyed --retain-ms 30d",
                "plain --no-kv --retain-bytes 1G"):
        c.cli("log", "create", *log.split()).ok()
    for log in ("emptied", "a/keyed"):
        seq = append(log, [f"key{i}\tdropped from {log}" for i in range(30)])
        c.cli("--log", log, "truncate", "--upto", seq).ok()
    c.cli("--log", "a/keyed", "consumer", "create", "mailer", "--hold").ok()
    for log in ("a/keyed", "plain") * 2:
        append(log, [f"key{i}\t{log * i}" for i in range(20, 75)])
    c.read("--log", "a/keyed", "--consumer", "mailer", "--count", 10)
    for node in c.nodes:
        carry(Logs(c.test, node), node, seq, "gone")
    c.cli("log", "delete", "gone").ok()
    c.cli("--log", "a/keyed", "append", "--delete", "key0").ok()


def begin_jobs(c, log):
    """Creates a shared consumer with a finished job. Returns its leased, delayed and parked one."""
    logs = Logs(c.test, c.leader())
    seqs = [logs.put(log, b"", b"job %d" % i) for i in range(4)]
    jobs = Jobs(logs, log, first_seq=seqs[0]).create(attempts=2, lease_ms=3600_000,
                                                     ordered=bool(log))
    leased, finished, delayed, parked = (jobs.one() for _ in seqs)
    jobs.work(done=[finished], release=[parked])
    jobs.work(release=[jobs.one(), delayed])
    equal(jobs.listed(), [(seqs[0], "LEASED", 1), (seqs[2], "PENDING", 1), (seqs[3], "PARKED", 2)],
          "the jobs")
    logs.put(log, b"", b"a waiting job")
    return leased, delayed, parked


def finish_jobs(c, log, leased, delayed, parked):
    """Checks that the lease of begin_jobs holds, and that only its other two jobs return."""
    jobs, returned = Jobs(Logs(c.test, c.leader()), log), []
    jobs.logs.put(log, b"", b"a result", job=jobs.lease(leased))
    jobs("RetryJobs")

    def have_returned():
        taken = jobs.take(wait_ms=500)
        jobs.work(done=taken)
        returned.extend((job.record.value, job.attempt) for job in taken
                        if job.record.seq <= parked.record.seq)
        return len(returned) >= 2

    wait(have_returned, 20, "the delayed and the parked job return")
    equal(sorted(returned), [(delayed.record.value, 2), (parked.record.value, 1)], "the jobs")


def begin_extras(c):
    """Creates the paused queue "q" with policies, headers, each kind of timer, a delayed job and a
    dead letter. Returns the seq of a waiting timer."""
    def append(words, **options):
        return c.cli("--log", "q", "append", *words.split(), **options).ok().json[-1]["first_seq"]

    jobs = new_queue(c, attempts=2, dead_letter="letters", backoff={"delays_ms": [HOUR_MS]},
                     time_limit_ms=HOUR_MS).named("worker")
    append("--header trace=1 --header trace=2 --time 2020-01-02T03:04:05Z --ttl 1d hopeless v")
    append("--ttl 2d renewed v")
    jobs.fail(1, reason="no address", no_retry=True)
    jobs.fail(1, reason="no server")
    jobs.set(paused=True)
    append("--format json --batch 2 --file -", stdin=b'{"key": "renewed", "value": "w"}\n'
           b'{"log": "letters", "key": "", "value": "a part"}\n')
    append("--delay 1ms fired v")
    c.cli("--log", "q", "timer", "cancel", append("--delay 3d cancelled v")).ok()
    seq = append("--delay 4d --header trace=3 waiting v")
    becomes(lambda: [timer["kind"] for timer in c.cli("--log", "q", "timer", "list").ok().json],
            ["expiry", "outdated", "records"], 20, "the timers")
    becomes(lambda: len(c.read("--log", "letters")), 2, 20, "the dead letter and the part")
    return seq


def finish_extras(c, timer_seq):
    """Checks that the timer and the policies of begin_extras still have their effects."""
    c.cli("--log", "q", "timer", "cancel", timer_seq).ok()
    jobs = Jobs(Logs(c.test, c.leader()), "q")
    equal(jobs.take(), [], "the jobs of a paused queue")
    jobs.set(paused=False)
    jobs.fail(2, no_retry=True)
    becomes(lambda: sorted(r["key"] for r in c.read("--log", "letters")),
            ["", "fired", "hopeless", "renewed"], 20, "the dead letters")


def fill_archive(c):
    """Enables the archive, and lets records of the default log and of a named one move there."""
    c.cli("archive", "enable", "--keep-ms", "20s").ok()  # uploads follow after a tenth of that
    logs = Logs(c.test, c.leader())
    logs.fill("plain", 150, 10000)
    wait(lambda: 0 < sum(log["archived_bytes"] for log in c.cli("log", "list").ok().json)
         < archives.status(c).get("archived_bytes", 0) - 2**20, 40, "records have moved", 0.2)


class Content:
    """Data that only programs of the release have written. A part is in the store alone, and a
    part in the archive, if the members have that option."""

    def __init__(self, old, c):
        self.has_names, self.store, self.logs = old.level >= 2, {}, None
        self.has_archive, self.jobs = "--archive" in c[1].extra, {}
        self.topics = self.transactions = self.timer_seq = self.rights = None
        c = old.client_of(c)
        if self.has_names:
            old.python(WRITER, c.endpoints, SESSIONS[0])
            c.cli("consumer", "create", "lost").ok()
        cut = self.put(c, {f"key{i}": str(i).ljust(400, ".") for i in range(1500)}, 25) - 300
        checkpoint_of(c, cut)
        if self.has_names:
            c.cli("consumer", "create", "holds", "--hold", "--from", cut + 100).ok()
        c.cli("truncate", "--upto", cut).ok()
        wait(lambda: c.status()["first_seq"] > cut - 30, 20, "the truncation")
        self.put(c, {"key0": "changed", "empty": "", "large": "v" * 2**20, "k" * 2**16: "v"}, 1)
        c.cli("append", "--file", "-", stdin=b"\x80 bytes \x00 without a key\n").ok()
        c.cli("append", "--delete", "key1").ok()
        del self.store["key1"]
        if self.has_names:
            old.python(WRITER, c.endpoints, SESSIONS[1])
            c.read("--consumer", "holds", "--to", cut + 200)
            c.cli("append", "--if-absent", "key0", "rejected").fails("ABORTED")
        first_seq = c.wait_equal()["first_seq"]
        if old.level >= 4:
            if old.has_topics:
                self.topics, self.timer_seq = Topics(c), begin_extras(c)
            if old.has_transactions:
                self.transactions = Transactions(c)
            if old.has_users:
                add_large_and_compacted(c)
                add_user(c, "ann", "large")
                self.rights = rights_of(c)
            fill_named_logs(c)
            if old.level >= 5:
                check(all(glob.glob(f"{n.dir}/store/runs/*.run") for n in c.nodes), "runs exist")
            if old.level >= 6:
                self.jobs = {log: begin_jobs(c, log) for log in ("", "plain")}
            if self.has_archive:
                fill_archive(c)
            if self.topics:
                self.topics.add_recent(c)
            if self.transactions:
                self.transactions.add_recent(c)
            c.cli("--log", "a/keyed", "get", "key1").ok()  # waits for the leader's store
            self.logs = named_logs_of(c, c.leader())
            equal([name for name, log in self.logs.items() if len(log["records"]) > 100],
                  ["a/keyed", "plain"], "which logs have many records")
        self.consumers = self.has_names and consumers_of(c)
        self.log = c.read("--markers", "--from", first_seq)

    def put(self, c, pairs, batch):
        self.store.update(pairs)
        lines = "".join(f"{key}\t{value}\n" for key, value in pairs.items())
        done = c.cli("append", "--file", "-", "--batch", batch, stdin=lines.encode())
        return done.ok().json[-1]["last_seq"]

    def check_data(self, c, other_prefix=None):
        """Checks logs, store, consumers and topics. Ignores keys that begin with `other_prefix`."""
        if self.topics:
            self.topics.check(c)
        if self.transactions:
            self.transactions.check(c)
        if self.rights:
            check_large_and_compacted(c)
            equal(missing(self.rights, rights_of(c)), [], "users and ACLs")
            if LOGINS[0] in c[1].extra:
                check_login(c, "ann", "large", "orders")
        end = c.wait_equal()["last_seq"]
        for node in c.nodes:
            log = c.read("--markers", "--from", self.log[0]["seq"], at=node, local=True)
            equal(missing(self.log, log[:len(self.log)]), [], f"the log of member {node.id}")
            wait(lambda: c.member(node.id)["applied_seq"] >= end, 20, "the store catches up")
            store = {pair["key"]: pair["value"]
                     for pair in c.cli("scan", "--stale", at=node).ok().json[:-1]
                     if not (other_prefix and pair["key"].startswith(other_prefix))}
            sound(store == self.store, f"the store of member {node.id} differs in the keys "
                  f"{sorted(key[:20] for key, _ in store.items() ^ self.store.items())[:9]}")
            if self.logs:
                logs = named_logs_of(c, node)
                equal(list(logs), list(self.logs), "the named logs")
                equal(missing(self.logs, logs), [], f"the named logs of member {node.id}")
                check_offsets(c, node, logs)
        if self.has_names:
            equal(missing(self.consumers, consumers_of(c)), [], "consumers")

    def check_cluster(self, c, other_prefix=None):
        """Also checks that sessions and jobs continue, and that new features work."""
        self.check_data(c, other_prefix)
        for name in SESSIONS * self.has_names:
            equal(current(c.test).python(WRITER, c.endpoints, name), ["2"], f"the session {name}")
        c.cli("consumer", "create", "new").ok()
        c.cli("append", "--if-absent", "key0", "rejected").fails("ABORTED")
        for log, jobs in self.jobs.items():
            finish_jobs(c, log, *jobs)
        if self.topics:
            self.topics.go_on(c)
            finish_extras(c, self.timer_seq)
        if self.transactions:
            self.transactions.go_on(c)
            equal(c.cli("--log", "q", "consumer", "retry", "w", "--dead-letters").ok().json[0]
                  ["retried"], 3, "the retried dead letters")
        if self.has_archive:
            archives.check_is_sound(c)
        c.cli("verify", call_ms=60000, timeout=90).ok()


def check_acknowledged(c, load):
    """Checks that the log has the batches of an Appender whole, once, and in their order, and that
    the acknowledged ones are among them."""
    records = [r for r in c.read() if r.get("key", "").startswith(load.prefix)]
    lines, acks = [f"{r['key']}\t{r['value']}" for r in records], load.acknowledged()
    equal(lines, load.sent[:len(lines)], "the records of the load")
    equal(len(lines) % load.batch, 0, "records of an incomplete batch")
    equal([r["seq"] for r in records[::load.batch]][:len(acks)], [a["first_seq"] for a in acks],
          "the seqs of acknowledged batches")


def goes_on(load):
    """Waits until an Appender that is being fed has further acknowledgements."""
    wanted = len(load.sent) // load.batch + 20
    wait(lambda: len(load.acknowledged()) >= wanted, 20, f"appends go on: {load.errors()}")
