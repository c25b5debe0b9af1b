"""Faults and operators' actions. Member 1 is never restarted, and leads between the actions."""

import math
import os
import random
import shutil
import time

import archives
import operations
from damage import flip_a_record, flip_runs, flip_table
from harness import equal, paused, wait

OUTAGE_S = 3
REPAIR_S = 60
STANDBY = 4
WIDE_QUOTA = ("--produce", "8M", "--consume", "16M")  # only large records exceed it


class Actions:
    NAMES = ("kill_follower", "kill_leader", "kill_majority", "pause_follower", "pause_leader",
             "restart_follower", "restart_leader", "transfer", "replace_disk", "back_up", "verify",
             "check_archive", "renew_certificates", "change_topic", "delete_groups",
             "change_user", "damage_runs", "damage_table", "damage_wal", "tighten_quota",
             "kill_standby", "pause_standby", "switch_regions")
    ELECTIONS = ("kill_leader", "kill_majority", "pause_leader", "restart_leader", "transfer",
                 "switch_regions")

    def __init__(self, c, keys):
        self.c, self.keys = c, keys
        self.elected_s = -math.inf  # the end of the last one of ELECTIONS; inf while that runs

    def run(self, name, node):
        if name in self.ELECTIONS:
            self.elected_s = math.inf
        getattr(self, name)(node)
        for member in self.c.nodes:
            operations.takes_part(self.c, member)
        self.lead(self.c[1])
        self.elected_s = min(self.elected_s, time.monotonic())

    def cli(self, *args):
        return self.c.cli(*args, call_ms=60_000, timeout=60).ok().json

    def lead(self, node):
        wait(lambda: self.c.cli("member", "lead", node.id).rc == 0, 15, f"{node.id} leads", 0.5)

    def kill_follower(self, *nodes):
        for node in nodes:
            node.kill()
        time.sleep(OUTAGE_S)
        for node in nodes:
            node.start()

    def kill_leader(self, node):
        self.transfer(node)
        self.kill_follower(node)

    def kill_majority(self, _):
        self.kill_follower(*self.c.others(self.c[1]))

    def pause_follower(self, node):
        with paused([node]):
            time.sleep(OUTAGE_S)

    def pause_leader(self, _):
        self.pause_follower(self.c.leader())

    def restart_follower(self, node):
        equal(node.stop(), 0, f"exit status of member {node.id}")
        node.start()

    def restart_leader(self, node):
        self.transfer(node)
        self.restart_follower(node)

    def transfer(self, node):
        self.lead(node)
        time.sleep(OUTAGE_S)

    def kill_standby(self, _):
        self.kill_follower(self.c[STANDBY])

    def pause_standby(self, _):
        self.pause_follower(self.c[STANDBY])

    def switch_regions(self, _):
        for member in (STANDBY, 1):
            self.cli("standby", "switch", "--to", member, "--fewer-voters")
            time.sleep(OUTAGE_S)

    def tighten_quota(self, _):
        def is_throttled():
            return any(row["name"] == "app" and row["produce"]["throttled_ms_per_s"]
                       for row in self.cli("top", "--by", "user", "--count", 1)[0]["callers"])

        self.cli("quota", "set", "--user", "app", "--produce", "40K", "--consume", "100K")
        wait(is_throttled, 30, "the quota slows its user")
        self.cli("quota", "set", "--user", "app", *WIDE_QUOTA)

    def replace_disk(self, node):
        node.kill()
        shutil.rmtree(node.dir)
        operations.waits_at(self.c, node.start().id)
        self.cli("member", "replace", node.id, "--wait")

    def await_repair(self, node, event, before, is_dropped=lambda: False):
        """`verify` also finds damage, because it reads every store."""
        wait(lambda: self.c.cli("verify", call_ms=60_000, timeout=60).rc == 0
             and (event in node.log()[before:] or is_dropped()), REPAIR_S,
             f"member {node.id} logs {event}", 1)

    def damage_runs(self, node):
        """Damages two members while they run. The third has every record."""
        before = len(node.log())
        for member in (self.c[1], node):
            flip_runs(member, [(k + random.random()) / 20 for k in range(20)])
        self.await_repair(node, "run_repaired", before)

    def damage_table(self, node):
        equal(node.stop(), 0, f"exit status of member {node.id}")
        flip_table(node, random.uniform(0.1, 0.6))
        before = len(node.log())
        self.await_repair(node.start(), "store_filled", before)

    def damage_wal(self, node):
        """The default log's values are hexadecimal, so every segment with records has "abc".
        The member repairs the segment, or sets its WAL aside, unless a truncation comes first."""
        node.kill()
        segments = sorted(file for file in self.c.test.files(node) if file.endswith(".seg"))
        file = flip_a_record(node, random.sample(segments[-2:], len(segments[-2:])), b"abc")
        before = len(node.log())
        self.await_repair(node.start(), "segment_repaired", before,
                          lambda: not os.path.exists(os.path.join(node.dir, file)))

    def back_up(self, _):
        self.cli("backup", path := f"{self.c.test.dir}/backup", "--without-archived")
        self.cli("backup", "verify", path, "--without-archived")
        os.unlink(path)

    def verify(self, _):
        self.cli("verify")

    def check_archive(self, _):
        archives.check_is_sound(self.c)

    def renew_certificates(self, _):
        before = self.c[1].log().count(event := "certificates_reloaded")
        self.keys.init()
        wait(lambda: self.c[1].log().count(event) > before, 20, "a renewal", 0.5)

    def change_topic(self, _):
        self.cli("topic", "create", "passing", "--partitions", 10)
        self.cli("topic", "produce", "passing", "key", "value")
        self.cli("topic", "set", "passing", "--partitions", 30)
        equal([r["value"] for r in self.cli("topic", "consume", "passing")], ["value"], "the topic")
        self.cli("topic", "delete", "passing")

    def change_user(self, node):
        """Each change reaches a follower, and leaves the user of the traffic undisturbed."""
        def await_answer(password, refusal):
            def is_as_expected():
                got = self.c.test.run("env", f"REPLOG_TOKEN=guest:{password}", self.c.replog, "-e",
                                      node.address, *self.keys.options(None), "--log", "state#0",
                                      "get", "--stale", "1")
                return refusal in got.text if refusal else got.rc == 0

            wait(is_as_expected, 10, f"the guest gets {refusal or 'a value'}", 0.3)

        rule = ("guest", "--topic", "state", "--operation", "read")
        self.cli("acl", "add", *rule)
        for password in ("first", "second"):
            self.c.cli("user", "set", "guest", stdin=password.encode()).ok()
            await_answer(password, "")
        await_answer("first", "UNAUTHENTICATED")
        self.cli("acl", "delete", *rule)
        await_answer("second", "PERMISSION_DENIED")
        self.cli("user", "delete", "guest")
        await_answer("second", "UNAUTHENTICATED")

    def delete_groups(self, _):
        for group in self.cli("group", "list"):
            if group["name"].startswith("app-visit") and group["state"] == "Empty" and group["lag"]:
                self.cli("group", "delete", group["name"])
