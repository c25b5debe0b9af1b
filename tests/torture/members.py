"""Loses disks and releases absent members, among the kills, pauses and power failures of kill_loop.
Clients continue all the time. In the end, the log must agree exactly with the oracle.
"""

import os
import shutil
import signal

from common import end_of, timed, wait
from kill_loop import KillLoop


class MembersLoop(KillLoop):
    EVENTS = (*KillLoop.EVENTS, ("replace", 6), ("release", 4))
    ACKS = "qql"  # appends with ALL do not wait for released members

    def __init__(self, t, sync="sync"):
        super().__init__(t, sync)
        self.counts.update(replaced=0, released=0)

    def change(self, *command):
        """Repeats a command until it succeeds: the leader may change meanwhile."""
        wait(lambda: self.cluster.cli("member", *command, call_ms=3000).rc == 0, 60,
             f"member {' '.join(command)}")

    def round(self, seconds):
        """Also drops what was checked, because an hour's records do not fit on the disks."""
        super().round(seconds)
        upto = str(self.oracle.next_seq - 1)
        wait(lambda: self.cluster.cli("truncate", "--upto", upto, call_ms=8000).rc == 0, 60,
             "the log is truncated")

    def is_complete(self):
        members = self.cluster.members()["members"]
        return (len(members) == 3 and {m["role"] for m in members} == {"voter"}
                and all(m["online"] and not m["seeding"] and m["state"] != "released"
                        for m in members))

    def replace(self):
        """Empties the directory of a node. It then takes the place of its old one."""
        node = self.rng.choice(self.cluster.nodes)
        node.signal(signal.SIGKILL)
        end_of(node)
        for name in os.listdir(node.dir):
            path = os.path.join(node.dir, name)
            shutil.rmtree(path) if os.path.isdir(path) else os.unlink(path)
        self.start([node])
        self.change("replace", str(node.id))
        if self.rng.random() < 0.5:  # nothing may depend on a quiet time
            self.kill(self.rng.choice(self.cluster.nodes))
        wait(self.is_complete, 90, "the new directory is complete")
        self.counts["replaced"] += 1

    def release(self):
        """Releases a node that is down, and truncates the log. It may then have to begin again."""
        node = self.rng.choice(self.cluster.nodes)
        node.signal(signal.SIGKILL)
        end_of(node)
        self.change("release", str(node.id))
        self.checkpoint()
        self.truncate()
        self.start([node])
        wait(self.is_complete, 90, "the released member is complete")
        self.counts["released"] += 1


def replaced_and_released(t):
    MembersLoop(t).run()


TESTS = {"replaced_and_released": timed(replaced_and_released, short_s=12, share=6)}
