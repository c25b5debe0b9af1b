"""Faults and operators' actions. Member 1 is never restarted, and leads between the actions."""

import math
import os
import shutil
import time

import archives
import operations
from harness import equal, paused, wait

OUTAGE_S = 3


class Actions:
    NAMES = ("kill_follower", "kill_leader", "kill_majority", "pause_follower", "pause_leader",
             "restart_follower", "restart_leader", "transfer", "replace_disk", "back_up", "verify",
             "check_archive", "renew_certificates", "change_topic", "delete_groups")
    ELECTIONS = ("kill_leader", "kill_majority", "pause_leader", "restart_leader", "transfer")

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

    def replace_disk(self, node):
        node.kill()
        shutil.rmtree(node.dir)
        operations.waits_at(self.c, node.start().id)
        self.cli("member", "replace", node.id, "--wait")

    def back_up(self, _):
        self.cli("backup", path := f"{self.c.test.dir}/backup")
        self.cli("backup", "verify", path)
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

    def delete_groups(self, _):
        for group in self.cli("group", "list"):
            if group["name"].startswith("app-visit") and group["state"] == "Empty" and group["lag"]:
                self.cli("group", "delete", group["name"])
