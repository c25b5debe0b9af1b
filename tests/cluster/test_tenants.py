"""Tests callers that have grants for some named logs, and must not reach any other log."""

import hashlib
import os
import queue

from bundles import Bundles
from certificates import Certificates
from harness import check, equal, needs, sound, wait
from jobs import Jobs
from links import Links, address_of
from named_logs import Logs
from small_disks import healthy_disk
from stock_grpc import T, fails, grpc, outcome, tls_channel, trailers_of

DENIED = "PERMISSION_DENIED"
DOUBT = "cannot confirm the users and ACLs"
TOKEN = "the token of bob"
GRANTS = {"ann": "admin ann/*, read shared", "bob": "admin bob/*, append shared"}
LISTED = ("a", "ann", "ann/1", "ann/2", "anna", "bob/1", "shared", "shared/2", "zoo")

# A valid request for each method that concerns one log, or all.
REQUESTS = {
    "Append": {"records": [{"op": "PUT", "key": b"k", "value": b"new"}]},
    "AppendStream": {"records": [{"op": "PUT", "key": b"k", "value": b"new"}]},
    "Read": {}, "Get": {"key": b"k"}, "Scan": {}, "ListConsumers": {},
    "CreateConsumer": {"consumer": {"name": "new"}},
    "CommitPosition": {"name": "mailer", "next_seq": 1, "seek": True},
    "DeleteConsumer": {"name": "mailer"}, "Truncate": {"upto": 1}, "Checkpoint": {},
    "CreateLog": {}, "SetLog": {"retain_ms": 1 << 40}, "DeleteLog": {"force": True},
    "PreviewSetLog": {"retain_ms": 1}, "GetMany": {"keys": [b"k"]},
    "ExportKept": {}, "ImportKept": {},
    "Work": {"consumer": "mailer"}, "ListJobs": {"consumer": "mailer"},
    "RetryDelayedJobs": {"consumer": "mailer"}, "RetryDeadLetters": {"consumer": "mailer"},
    "RetryJobs": {"consumer": "mailer"}, "SkipJob": {"consumer": "mailer", "seq": 1},
    "ListTimers": {}, "CancelTimer": {"seq": 1}, "SetConsumer": {"name": "mailer", "paused": True},
    "InitCluster": {}, "ChangeMember": {"change": "REMOVE", "id": 3}, "MoveLeader": {"id": 3},
    "Verify": {}, "Backup": {}, "SetLogLevel": {"level": "debug"}, "Archive": {}, "Upgrade": {},
    "AlignTime": {}, "Erase": {}, "AcceptGap": {"end_offset": 1}, "CountPartitions": {},
    "Promote": {},
}
# Tenants may call these. Other tests of this file check their replies.
SHARED = {"Status", "ListLogs", "OpenSession", "CloseSession", "ListSessions",
          "ListCallers",  # see test_top_callers.py
          "Kafka", "CreateTopic"}  # see test_topic_admin.py and test_topic_names.py


class Caller(Logs):
    def call(self, name: str, /, **fields: object):
        """Calls a unary method of the service Log."""
        method = self.channel.unary_unary(f"/replog.v1.Log/{name}", *self.stub.codec(self.pb, name))
        return method(getattr(self.pb, name + "Request")(**fields), timeout=T)

    def names(self, **fields: object) -> tuple[list[str], bool]:
        reply = self("ListLogs", **fields)
        return [log.name for log in reply.logs], reply.more

    def sessions(self) -> list[tuple[str, int]]:
        return [(s.name, s.session) for s in self.call("ListSessions").sessions]

    def appender(self):
        """Opens a stream. Returns a function that appends to a log, and returns the reply."""
        requests = queue.Queue()
        call = self.channel.stream_stream(
            "/replog.v1.Logs/AppendStream", self.pb.AppendRequest.SerializeToString,
            self.pb.AppendReply.FromString)(iter(requests.get, None), timeout=6 * T)
        call.add_done_callback(lambda _: requests.put(None))

        def append(log: str):
            requests.put(self.stub.batch([(b"", b"v")], log=log))
            return next(call)

        return append


class Shop:
    """A cluster with the tenants ann, who has a certificate, and bob, who has a token."""

    def __init__(self, t, size: int = 3, is_linked: bool = False) -> None:
        needs(grpc, "no python3-grpcio")
        self.t, self.keys, self.access = t, Certificates(t), os.path.join(t.dir, "access.conf")
        self.keys.init("/".join(["127.0.0.1", *map(address_of, (1, 2, 3))]))
        for name, role in (("ann", "logs"), ("writer", "append")):
            self.keys.tls("client", name, "--role", role).ok()
        self.write(GRANTS)
        self.c = t.cluster(size, extra=["--access", self.access], tls=self.keys, start=False,
                           calm=size > 1 and not is_linked)
        if is_linked:
            self.links = Links(t.dir)
            for node in self.c.nodes:
                self.links.place(node)
            self.c.set_members()
        self.c.start().ready()
        self.leader = self.c.leader()
        self.follower = next(iter(self.c.others(self.leader)), None)
        self.admin = self.caller("client", self.leader)

    def write(self, grants: dict[str, str], certificates: str = "") -> None:
        digest = hashlib.sha256(TOKEN.encode()).hexdigest()
        with open(self.access + ".new", "w") as f:
            f.write(f"[certificates]\n{certificates}\n[tokens]\nbob = logs {digest}\n[logs]\n")
            f.writelines(f"{name} = {value}\n" for name, value in grants.items())
        os.rename(self.access + ".new", self.access)

    def reload(self, grants: dict[str, str], certificates: str = "") -> None:
        def counts() -> list[int]:
            return [node.log().count("access_rules_read") for node in self.c.nodes]

        before = counts()
        self.write(grants, certificates)
        wait(lambda: all(n > m for n, m in zip(counts(), before)), 10, "all have the new rules")

    def caller(self, name: str, node) -> Caller:
        if name != "bob":
            return Caller(self.t, channel=tls_channel(self.keys, node, name))
        credentials = grpc.composite_channel_credentials(
            grpc.ssl_channel_credentials(self.keys.read("ca.crt")),
            grpc.access_token_call_credentials(TOKEN))
        return Caller(self.t, channel=grpc.secure_channel(node.address, credentials))

    def fill(self, *logs: str) -> None:
        for log in logs:
            if log:
                self.admin.create(log)
            self.admin.put(log, b"k", log.encode())
            self.admin("CreateConsumer", log=log, consumer={"name": "mailer", "hold": True})


def try_all_methods(caller: Caller, logs: list[str], is_doubtful: bool = False) -> None:
    """Checks that each method is denied for each log, with the same text. A member that has not
    confirmed the ACLs may refuse for that reason instead."""
    for service in caller.pb.DESCRIPTOR.services_by_name.values():
        for method in service.methods:
            if method.name in SHARED:
                continue
            path, texts = f"/{service.full_name}/{method.name}", set()
            kind = getattr(caller.pb, method.input_type.name)
            for log in logs if "log" in method.input_type.fields_by_name else [""]:
                request = kind(**REQUESTS[method.name], **({"log": log} if log else {}))
                code, text = outcome(caller.channel, path, request=request.SerializeToString())
                wanted = "UNAVAILABLE" if is_doubtful and DOUBT in text else DENIED
                equal(code, wanted, f"the code of {path} for {log!r} ({text})")
                texts |= {text.replace(log, "LOG")} if log else set()
            check(len(texts) <= 1, f"{path} reveals which logs exist: {texts}")


def test_no_method_reaches_another_log(t):
    shop = Shop(t)
    shop.fill("", "ann/1", "bob/1")
    first_seq = shop.admin.put("", b"first")
    seqs = shop.admin.seqs("")
    for node in (shop.leader, shop.follower):
        for name, other in (("ann", "bob"), ("bob", "ann")):
            tenant = shop.caller(name, node)
            try_all_methods(tenant, [f"{other}/1", f"{other}/missing", ""])
            for log in (f"{other}/1", ""):
                error = fails(lambda: tenant.put(log, b"k"), DENIED)
                equal(trailers_of(error).get("replog-outcome"), "not-applied", "the outcome")
            own, foreign = (tenant.stub.batch([(b"k", b"new")], log=f"{n}/1").SerializeToString()
                            for n in (name, other))
            for request in (own + foreign, foreign + own):
                fails(lambda: tenant.stream("Append", request), "INVALID_ARGUMENT", "two logs")
            equal(outcome(tenant.channel, "/replog.v1.Logs/Append", [("replog-forwarded", "1")],
                          foreign)[0], DENIED, "the code for a tenant that acts as a member")
    # Checkpoints and retention may add records, but a denied call must not.
    equal([r.op for r in shop.admin.read("", from_seq=first_seq + 1, markers=True)
           if r.op != shop.admin.pb.CHECKPOINT], [], "new records of the default log")
    for node in (shop.leader, shop.follower):
        for name, log in (("ann", "bob/1"), ("ann", ""), ("bob", "ann/1"), ("bob", "")):
            append = shop.caller(name, node).appender()
            check(append(f"{name}/1").first_seq and append(f"{name}/1").first_seq, "its own log")
            error = fails(lambda: append(log), DENIED)
            equal(trailers_of(error).get("replog-outcome"), "not-applied", "the outcome")
    equal(shop.admin.status().drop_upto, 0, "the requested truncation")
    equal(shop.admin.names(), (["ann/1", "bob/1"], False), "the logs")
    for log in ("", "ann/1", "bob/1"):
        equal(shop.admin("Get", log=log, key=b"k").value, log.encode(), f"the key in {log!r}")
        equal(len(shop.admin.seqs(log)), 9 if log else len(seqs), f"the records of {log!r}")
        equal([c.name for c in shop.admin("ListConsumers", log=log).consumers], ["mailer"],
              f"the consumers of {log!r}")
        check(not log or shop.admin.info(log).retain_ms == 0, f"the retention of {log}")


def test_each_append_of_a_bundle_needs_its_right(t):
    shop = Shop(t)
    shop.fill("ann/1", "bob/1")
    for node in (shop.leader, shop.follower):
        stream = Bundles(shop.caller("ann", node), "ann/1")
        stream.send([stream.entry(b"x", log=log) for log in ("ann/1", "ann/1", "bob/1", "ann/1")])
        seqs = stream.seqs(2)
        error = fails(lambda s=stream: s.seqs(1), DENIED)
        equal(trailers_of(error).get("replog-outcome"), "not-applied", "the outcome")
        equal(shop.admin.seqs("ann/1")[-2:], seqs, "the end of the own log")
    equal(len(shop.admin.seqs("bob/1")), 1, "the records of the other log")


def test_a_batch_needs_the_right_to_each_log(t):
    shop = Shop(t)
    shop.fill("ann/1", "ann/2", "bob/1", "shared")
    own, seq = {"value": b"x", "log": "ann/2"}, shop.admin("Get", log="shared", key=b"k").seq
    readable = [{"log": "shared", "key": b"k", "seq": seq}]
    for node in (shop.leader, shop.follower):
        ann = shop.caller("ann", node)
        good = ann.pb.AppendRequest(log="ann/1", records=[{}, own], conditions=readable)
        for more in ({"records": [{"log": "shared"}]}, {"records": [{"log": "bob/missing"}]},
                     {"records": [{"log": "bob/1", "delay_ms": 1}]},
                     {"conditions": [{"log": "bob/1"}]}):
            bad = good.SerializeToString() + ann.pb.AppendRequest(**more).SerializeToString()
            fails(lambda a=ann, b=bad: a.stream("Append", b), DENIED)
            check(next(ann.stream("Append", good)).first_seq, "a condition needs only read")
            call = ann.stream("AppendStream", good, bad)
            check(next(call).first_seq, "the request before the denied one is answered")
            fails(lambda c=call: c, DENIED)
    equal([len(shop.admin.seqs(log)) for log in ("ann/1", "ann/2", "bob/1", "shared")],
          [17, 17, 1, 1], "the records")


def test_a_grant_permits_the_methods_of_its_level(t):
    shop = Shop(t)
    shop.fill("", "shared")
    shop.admin("CreateConsumer", log="shared", consumer={"name": "ann/1", "hold": True})
    shop.admin("Truncate", upto=shop.admin.put("", b"k"))
    check("mailer" in str(shop.admin.status()), "an administrator sees the consumer")
    for node in (shop.leader, shop.follower):
        ann, bob, writer = (shop.caller(name, node) for name in ("ann", "bob", "writer"))
        check(ann.status().leader and "mailer" not in str(ann.status()), "the status of a tenant")
        for name in ("CreateLog", "Append", "Read", "Get", "GetMany", "Scan", "CreateConsumer",
                     "ListConsumers", "Truncate", "SetLog", "DeleteLog"):
            check(list(ann.open(name, log="ann/new", **REQUESTS[name])), f"the reply to {name}")
        equal(ann("Get", log="shared", key=b"k").value, b"shared", "a key with the grant read")
        fails(lambda: ann.put("shared", b"x"), DENIED, '"append shared"', '"ann" has read')
        position = {"log": "shared", "next_seq": bob.put("shared", b"x")}
        fails(lambda: bob("Truncate", log="shared", upto=1), DENIED, '"token:bob" has append')
        fails(lambda: ann("CommitPosition", name="mailer", **position), DENIED, "only its owner")
        ann("CommitPosition", name="ann/1", **position)
        bob("CommitPosition", name="mailer", **position)
        writer.put("", b"x")
        fails(lambda: writer.put("shared", b"x"), DENIED)
        fails(lambda: writer.read("shared"), DENIED)
        equal((ann.names(), writer.names()), ((["shared"], False), ([], False)), "their logs")
    lines = [line for line in shop.leader.log().splitlines() if "=DeleteLog caller=ann" in line]
    check(len(lines) == 2 and f"forwarded_by={shop.follower.id}" in lines[1], f"logged: {lines}")


def test_a_worker_needs_the_rights_to_its_jobs_and_to_its_results(t):
    shop = Shop(t)
    shop.fill("shared", "ann/1", "bob/1")
    for node in (shop.leader, shop.follower):
        ann, bob = shop.caller("ann", node), shop.caller("bob", node)
        foreign, common, own = (Jobs(shop.admin, log, f"{name}{node.id}").create() for log, name in
                                (("bob/1", "ann/"), ("shared", "all"), ("shared", "ann/")))
        leases = [jobs.lease(jobs.one()) for jobs in (foreign, common, own)]
        for lease in leases[:2]:
            fails(lambda: ann.put("ann/1", b"r", job=lease), DENIED, "the jobs of consumer")
            requests = [ann.stub.batch([(b"r", b"v")], log="ann/1", **fields)
                        for fields in ({}, {"job": lease})]
            fails(lambda: ann.stream("AppendStream", *requests), DENIED, "the jobs of consumer")
        hers = Jobs(ann, "shared", common.name)
        for call in (hers.take, lambda: hers("RetryJobs"), lambda: hers("SkipJob", seq=1),
                     lambda: hers("RetryDeadLetters")):
            fails(call, DENIED, "grant append")
        equal([len(hers.listed()), len(foreign.listed())], [1, 1], "the jobs after the refusals")
        fails(lambda: ann.put("bob/1", b"r", job=leases[2]), DENIED, '"append bob/1"')
        equal(Jobs(ann, "shared", own.name).take(), [], "her own consumer")
        check(ann.put("ann/1", b"r", job=leases[2]) and bob.put("bob/1", b"r", job=leases[1]), "ok")


def test_a_dead_letter_log_needs_the_right_to_append(t):
    shop = Shop(t)
    shop.fill("shared", "ann/1", "ann/2", "bob/1")
    for node in (shop.leader, shop.follower):
        ann, name = shop.caller("ann", node), f"ann/{node.id}"
        own = Jobs(ann, "ann/1", name).create(dead_letter="ann/2")
        for log in ("shared", "bob/1", "bob/missing"):
            for call in (own.set, Jobs(ann, "ann/1", "new").create):
                fails(lambda: call(dead_letter=log), DENIED, f'"append {log}"')
        equal([own.set(dead_letter=log).dead_letter for log in ("", "ann/2")], ["", "ann/2"], "set")
        for log in ("shared", "bob/1"):
            Jobs(shop.admin, log, name).create()
            fails(lambda: Jobs(ann, log, name).set(dead_letter="ann/2"), DENIED, f'"append {log}"')
    equal(shop.leader.log().count("=SetConsumer caller=ann"), 4, "the logged calls")


def test_a_name_with_the_same_hash_reaches_no_other_log(t):
    foreign, twin = "hlibblidgcihmgfn", "nfnppceaeifjhodm"
    shop = Shop(t, size=1)
    shop.fill(foreign)
    shop.reload({"ann": f"admin {twin}"})
    ann = shop.caller("ann", shop.leader)
    fails(lambda: ann.create(twin), "INVALID_ARGUMENT", "hash")
    for name in ("Append", "Read", "Get", "Scan", "ListConsumers", "CreateConsumer",
                 "CommitPosition", "DeleteConsumer", "SetConsumer", "Truncate", "SetLog",
                 "DeleteLog"):
        fails(lambda: ann.open(name, log=twin, **REQUESTS[name]), "NOT_FOUND")
    equal([c.name for c in shop.admin("ListConsumers", log=foreign).consumers], ["mailer"],
          "the consumers of the other log")


def check_lists(shop: Shop, node) -> None:
    ann, bob = shop.caller("ann", node), shop.caller("bob", node)
    equal(ann.names(), (["ann/1", "ann/2", "shared"], False), "the logs of ann")
    equal(ann.names(limit=2), (["ann/1", "ann/2"], True), "her first page")
    equal(ann.names(limit=1, after="ann/2"), (["shared"], False), "her last page")
    equal(ann.names(prefix="bob/"), ([], False), "her view of the logs of bob")
    equal(ann.names(prefix="a", limit=2), (["ann/1", "ann/2"], False), "her logs with a prefix")
    equal(bob.names(), (["bob/1", "shared"], False), "the logs of bob")
    equal(shop.caller("writer", node).names(), ([], False), "the logs without a grant")
    equal(len(shop.caller("client", node).names()[0]), len(LISTED), "all logs")


def test_lists_have_only_granted_logs(t):
    shop = Shop(t, size=1)
    shop.fill(*LISTED)
    check_lists(shop, shop.leader)


def test_a_member_that_is_behind_forwards_the_rights(t):
    shop = Shop(t, is_linked=True)
    node = shop.follower
    shop.fill("", LISTED[0])
    shop.c.wait_equal()
    shop.links.join(node.id, (1, 2, 3), mbit=2)
    shop.c.append_lines(("v" * 1000 for _ in range(30000)), batch=100)
    shop.fill(*LISTED[1:])
    opened = {name: shop.caller(name, shop.leader).call("OpenSession", name="pay").session
              for name in ("ann", "bob", "writer")}

    def check_forwarding(is_doubtful: bool) -> None:
        check_lists(shop, node)
        for name, session in opened.items():
            equal(shop.caller(name, node).sessions(), [("pay", session)], f"the sessions of {name}")
        ann = shop.caller("ann", node)
        try_all_methods(ann, ["bob/1", ""], is_doubtful)
        read = ann.open("Read", log="shared", follow=True)
        equal(next(r for reply in read for r in reply.records).value, b"shared", "a forwarded read")
        shop.reload({"ann": "read ann/1"})
        fails(lambda: read, *(["UNAVAILABLE", DOUBT] if is_doubtful else [DENIED]))
        shop.reload(GRANTS)

    check_forwarding(is_doubtful=False)
    # After a restart, it cannot rule out that the records that it lacks have an ACL for the caller.
    node.kill()
    node.start()
    wait(lambda: shop.c.member(node.id)["online"] and shop.c.status(at=node)["leader"], 10,
         "it is back")
    check_forwarding(is_doubtful=True)
    check(shop.c.member(node.id)["match_seq"] < opened["ann"], "the member is still behind")


def check_sessions_are_private(callers: dict[str, Caller], opened: dict[str, list[int]]) -> None:
    for name, caller in callers.items():
        equal(caller.sessions(), [("pay", opened[name][0])], f"the sessions of {name}")
        log = "" if name == "writer" else "ann/1" if name == "ann" else "bob/1"
        for session in (s for other in callers if other != name for s in opened[other]):
            for sequence in (1, 2):
                fails(lambda: caller.put(log, b"k", session=session, sequence=sequence),
                      "FAILED_PRECONDITION", "is unknown")
            fails(lambda: caller.call("CloseSession", session=session), "NOT_FOUND")


def test_sessions_belong_to_their_caller(t):
    shop = Shop(t)
    logs = {"ann": "ann/1", "bob": "bob/1", "writer": ""}
    at = {node.id: {name: shop.caller(name, node) for name in logs} for node in shop.c.nodes}
    here, there = at[shop.leader.id], at[shop.follower.id]
    for callers in (here, there):
        early = callers["ann"].call("OpenSession").session  # before the first named log
        for name in ("bob", "writer"):
            fails(lambda: callers[name].call("CloseSession", session=early), "NOT_FOUND")
        fails(lambda: callers["writer"].put("", b"k", session=early, sequence=1),
              "FAILED_PRECONDITION", "is unknown")
        callers["ann"].call("CloseSession", session=early)
    shop.fill("ann/1", "bob/1")
    opened = {name: [there[name].call("OpenSession", name="pay").session,
                     here[name].call("OpenSession").session] for name in logs}
    seqs = {(name, session): here[name].put(logs[name], b"k", session=session, sequence=1)
            for name in logs for session in opened[name]}
    check_sessions_are_private(here, opened)
    check_sessions_are_private(there, opened)
    fails(lambda: shop.admin.put("ann/1", b"k", session=opened["ann"][1], sequence=2),
          "FAILED_PRECONDITION", "is unknown")
    fails(lambda: here["writer"].stub.Append(
        shop.admin.stub.batch([(b"k", b"v")], session=opened["ann"][1], sequence=2), timeout=T),
          "FAILED_PRECONDITION", "is unknown")

    shop.c.cli("checkpoint").ok()  # the owners must come back from the store
    shop.c.stop()
    shop.c.start().ready()
    there = {name: shop.caller(name, shop.c.others(shop.c.leader())[0]) for name in logs}
    check_sessions_are_private(there, opened)
    for (name, session), seq in seqs.items():
        equal(there[name].put(logs[name], b"k", session=session, sequence=1), seq, "a retry")
        sound(there[name].put(logs[name], b"k", b"2", session=session, sequence=2) > seq,
              "no refusal has used the next number")
    equal(there["ann"].call("OpenSession", name="pay").last_sequence, 2, "her last number")
    there["ann"].call("CloseSession", name="pay")
    fails(lambda: there["ann"].call("CloseSession", name="pay"), "NOT_FOUND")
    for name in ("bob", "writer"):
        equal(there[name].sessions(), [("pay", opened[name][0])], f"the sessions of {name}")
    records = there["writer"].read("", markers=True)
    shown = {r.session for r in records if r.op == shop.admin.pb.SESSION}
    equal({name: shown & set(ids) for name, ids in opened.items()},
          {"ann": set(), "bob": set(), "writer": set(opened["writer"])}, "the sessions in the log")
    equal(sum(r.session_name == "pay" for r in records), 1, "the records with a session's name")


def test_a_tenant_cannot_use_up_the_names_of_sessions(t):
    shop = Shop(t, size=1)
    shop.fill("ann/1")
    ann = shop.caller("ann", shop.leader)
    for call in [ann.stub.OpenSession.future(ann.pb.OpenSessionRequest(name=f"n{i}"), timeout=6 * T)
                 for i in range(256)]:
        call.result()
    fails(lambda: ann.call("OpenSession", name="more"), "RESOURCE_EXHAUSTED", "256 sessions")
    ann.call("OpenSession", name="n0")
    for name in ("bob", "writer"):
        shop.caller(name, shop.leader).call("OpenSession", name="more")


def test_new_rules_apply_to_open_calls(t):
    shop = Shop(t)
    shop.fill("", "ann/1", "ann/2")
    shop.reload({**GRANTS, "writer": "append ann/1"})
    lost, kept, streams = [], [], []
    for node in (shop.leader, shop.follower):
        ann, writer = shop.caller("ann", node), shop.caller("writer", node)
        lost += [ann.open("Read", log="ann/2", follow=True), writer.open("Read", follow=True)]
        kept += [ann.open("Read", log="ann/1", follow=True)]
        streams += [(ann.appender(), writer.appender())]
    for read in lost + kept:
        next(read)
    for of_ann, of_writer in streams:
        check(of_ann("ann/2").first_seq and of_writer("ann/1").first_seq, "the old rules")
    shop.reload({"ann": "append ann/1", "writer": "append ann/1"}, "writer = logs")
    for read in lost:
        fails(lambda: read, DENIED)
    for of_ann, of_writer in streams:
        seq = of_ann("ann/1").first_seq
        fails(lambda: of_ann("ann/2"), DENIED)
        fails(lambda: of_writer("ann/1"), DENIED, "has changed")  # it has other sessions now
    for read in kept:
        sound(any(r.seq == seq for reply in read for r in reply.records), "the read continues")
    shop.reload(GRANTS, "ann = none")
    for read in kept:
        fails(lambda: read, DENIED)


def test_the_health_names_a_tenant_with_many_logs_only_to_those_who_may_list_them(t) -> None:
    healthy_disk(t)
    shop = Shop(t, 1)
    admin = shop.admin
    for name in LISTED:
        admin.create(name)
    create = admin.channel.unary_unary("/replog.v1.Logs/CreateLog",
                                       admin.pb.CreateLogRequest.SerializeToString)
    for i in range(148):
        for call in [create.future(admin.pb.CreateLogRequest(log=f"ann/tmp-{i}/{k}"), timeout=T)
                     for k in range(100)]:
            call.result()
    named = "14800 logs: ann/tmp-*"
    wait(lambda: named in admin.call("Status").health.advice, 10, "the warning")
    for name in ("ann", "bob", "writer"):
        health = shop.caller(name, shop.leader).call("Status").health
        equal((health.state, health.level, "ann/" in str(health)),
              ("many_logs", "warning", name == "ann"), f"what {name} sees")
    shop.c.cli("acl", "add", "ann", "--deny", "--operation", "describe", "--topic", "ann/*").ok()
    ann = shop.caller("ann", shop.leader)
    wait(lambda: "ann/" not in str(ann.call("Status").health), 10, "a DENY hides the names")
    for k in range(100):
        admin("DeleteLog", log=f"ann/tmp-0/{k}")
    wait(lambda: admin.call("Status").health.state == "healthy", 10, "the warning ends")
