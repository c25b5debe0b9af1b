"""Tests members whose logs have lost their newest records, by damage or as old copies."""

import glob
import os
import time
import urllib.error

from harness import Failure, check, equal, sound, wait
from http_port import fetch
from log_events import check_unlogged

LINES = [f"k{i}\t{i:01000}" for i in range(1600)]
EVIDENCE_S = 1.5  # the evidence of the log's end is younger


def data(c, **where):
    return [line for line in c.lines(**where) if line.startswith("k")]


def wait_for_evidence(node, seq):
    """Waits until the file END of a running member has `seq` as durable and committed."""
    def is_saved():
        with open(os.path.join(node.dir, "wal", "END"), "rb") as f:
            slots = f.read()
        return any(int.from_bytes(slots[at + 48:at + 56], "little") >= seq for at in (0, 4096))

    wait(is_saved, EVIDENCE_S, f"member {node.id} has evidence of seq {seq}")


def write_without_member_3(c):
    """Appends LINES while member 3 is down, and kills the others."""
    last_seq = c.append_lines(LINES, batch=20)[-1]["last_seq"]
    for node in (c[1], c[2]):
        wait_for_evidence(node, last_seq)
    for node in (c[1], c[2]):
        node.kill()


def lose_end(directory, how):
    """Damages the segment with the last line, and deletes those after it."""
    for path in sorted(glob.glob(os.path.join(directory, "wal", "*.seg")), reverse=True):
        with open(path, "r+b") as f:
            content = f.read()
            at = content.rfind(b"k1599") // 2
            if at > 0 and how == "cut":
                f.truncate(at)
            if at > 0 and how == "zeros":
                f.seek(at)
                f.write(bytes(len(content) - at))
        if at <= 0 or how == "deleted":
            os.unlink(path)
        if at > 0:
            return


def lost_end_is_repaired(t, how):
    c = t.cluster(3, extra=["--segment-bytes", "1M"])
    c[3].stop()
    write_without_member_3(c)
    lose_end(c[2].dir, how)
    t.verify(c[2]).fails("DATA_LOSS", "END", "durable up to seq")
    c[2].start()
    c[3].start()
    wait(lambda: "damaged_log_set_aside" in c[2].log(), 10, "member 2 notices the loss")
    c.cli("append", "a", "b", call_ms=3000).fails("UNAVAILABLE|DEADLINE_EXCEEDED")
    c[1].start()
    wait(lambda: (c.status() or {}).get("health", {}).get("can_lose") == 1, 30, "the repair")
    c.wait_equal()
    for node in c.nodes:
        equal(data(c, at=node, local=True), LINES, f"the records of member {node.id}")


def test_a_segment_that_was_cut_short_is_repaired_and_casts_no_vote(t):
    lost_end_is_repaired(t, "cut")


def test_a_segment_that_ends_with_zeros_is_repaired_and_casts_no_vote(t):
    lost_end_is_repaired(t, "zeros")


def test_a_deleted_segment_is_repaired_and_casts_no_vote(t):
    lost_end_is_repaired(t, "deleted")


def test_a_single_member_starts_with_a_shorter_log_only_if_the_operator_accepts_that(t):
    t.nodes_may_end = True
    c = t.cluster(1)
    c.append_lines(LINES[:100], batch=20)  # a write of their own, which the cut leaves whole
    wait_for_evidence(c[1], c.append_lines(LINES[100:], batch=20)[-1]["last_seq"])
    c[1].kill()
    lose_end(c[1].dir, "cut")
    t.run(*c[1].argv()).fails("DATA_LOSS|END: offset", "durable up to seq", "recovery.md")
    os.unlink(os.path.join(c[1].dir, "wal", "END"))
    c[1].start()
    c.ready()
    kept = data(c)
    sound(0 < len(kept) < len(LINES), f"a part is left: {len(kept)} records")
    equal(kept, LINES[:len(kept)], "the records before the cut")


def diverge(t, newer_lines, args=()):
    """Lets members 2 and 3 go on without LINES, which only member 1 has. Member 2 has an old copy
    of its own files, which nothing reveals."""
    c = t.cluster(3, args, http=True)
    c.wait_equal()
    c[3].stop()
    c[2].stop()
    old = t.copy(c[2], "old")
    c[2].start()
    write_without_member_3(c)
    t.run("cp", "-a", old + "/.", c[2].dir).ok()
    c[2].start()
    c[3].start()
    c.ready()
    if newer_lines:
        c.append_lines([f"newer{i}" for i in range(newer_lines)], batch=30)
    c[1].start()
    check_diverged(c)
    return c


def check_diverged(c):
    wait(lambda: "logs_diverged" in c[1].log()[c[1].began_at:], 10, "member 1 notices it")
    for node in c.nodes:
        def health():
            found = (c.status(at=node) or {}).get("health", {})
            return found if found.get("state") == "diverged" else None

        found = wait(health, 10, f"the health according to member {node.id}")
        equal(found["level"], "critical", "level")
        check("Member 1 has committed records that the leader lacks" in found["sentence"], found)
        check("replog recover" in found["advice"] and "member replace" in found["advice"], found)
    try:
        answer = fetch(c[1], "/health")
    except urllib.error.HTTPError as e:
        answer = e.read()
    check(answer.startswith(b"not serving: the leader lacks"), f"/health of member 1: {answer}")
    equal(data(c, at=c[1], local=True), LINES, "the records of member 1")


def test_committed_records_are_kept_against_a_leader_that_lacks_them(t):
    c = diverge(t, newer_lines=0)
    c[1].kill()
    c[1].start()
    time.sleep(2)  # for the leader to try again
    check_diverged(c)

    c.stop()  # the way out that keeps them
    t.run(t.replog, "recover", c[1].dir).ok()
    c[1].start()
    c.append("after", "the recovery", at=c[1], call_ms=20000)
    equal(data(c, at=c[1]), LINES, "the records of the new cluster")


def test_committed_records_are_kept_against_a_longer_log_until_they_are_given_up(t):
    c = diverge(t, newer_lines=3000)
    c[1].stop()
    t.run("rm", "-r", c[1].dir).ok()
    c[1].start()
    wait(lambda: c.members()["waiting"], 10, "member 1 waits")
    c.cli("member", "replace", "1", "--wait", timeout=60).ok()
    c.wait_equal()
    check(c.status()["health"]["state"] != "diverged", "the finding has ended")


def test_a_released_member_keeps_its_diverged_records_across_a_restart(t):
    c = diverge(t, newer_lines=0, args=["--absent-limit", "4M", "--retain-bytes", "4M",
                                        "--segment-bytes", "4M", "--checkpoint-bytes", "1M"])
    c[1].stop()

    def is_truncated():
        c.append_lines(["newer" * 200] * 2000, batch=100)
        return c.status()["first_seq"] > 2 * len(LINES)

    wait(is_truncated, 60, "the leader releases member 1, and truncates the log")
    c[1].start()
    wait(lambda: "role=follower" in c[1].log()[c[1].began_at:], 10, "member 1 hears the leader")
    time.sleep(3)  # for the leader's request to begin again
    check_unlogged([c[1]], "log_begins_again")
    wait_until_member_1_has_diverged(c)
    equal(data(c, at=c[1], local=True)[-1:], LINES[-1:], "the last record of member 1")


def diverge_in_one_term(t, args=()):
    """Like diverge, but both histories have the same term. Member 1 is still down."""
    for attempt in range(8):
        c = t.cluster(3, args, http=True, name=f"try{attempt}-")
        c.wait_equal()
        c.stop()
        old = t.copy(c[2], f"old{attempt}")
        c[1].start()
        c[2].start()
        last = c.append_lines(LINES, batch=20)[-1]
        if "none" in args:
            time.sleep(1)  # with --sync none, the evidence has no commit seq
        else:
            wait_for_evidence(c[1], last["last_seq"])
        c[1].kill()
        c[2].kill()
        t.run("cp", "-a", old + "/.", c[2].dir).ok()
        c[2].start()
        c[3].start()
        if c.append_lines(["newer"])[-1]["term"] == last["term"]:
            return c
        c[2].kill()
        c[3].kill()
    raise Failure("no attempt has elected two leaders in one term")


def wait_until_member_1_has_diverged(c):
    wait(lambda: "Member 1 has committed" in str(c.status()), 30, "the health names member 1")


def test_other_records_of_the_same_term_count_for_no_acknowledgement(t):
    c = diverge_in_one_term(t, ["--sync", "none"])  # member 1 has forgotten its commit seq
    c[1].start()
    wait_until_member_1_has_diverged(c)
    c.cli("append", "--ack", "all", "a", "b", call_ms=3000).fails("DEADLINE_EXCEEDED|UNAVAILABLE")
    wait_until_member_1_has_diverged(c)


def test_other_committed_records_of_the_same_term_are_noticed_inside_a_longer_log(t):
    """The commit seq of member 1 lies inside a batch of the leader, so no block can follow it."""
    c = diverge_in_one_term(t)
    c.append_lines([f"newer{i}" for i in range(3000)], batch=3000)
    c[1].start()
    check_diverged(c)


def test_a_leader_with_other_records_of_the_same_term_is_replaced(t):
    c = diverge_in_one_term(t)
    c[2].kill()
    c[3].kill()
    c[1].start()
    c[2].start()  # only member 1, with the longer log, can win this election
    wait(lambda: "logs_diverged" in c[2].log(), 30, "member 2 refuses the leader")
    c[3].start()
    c.append("after", "the elections", call_ms=60000)
    wait_until_member_1_has_diverged(c)


def test_a_restored_and_a_salvaged_log_have_evidence_from_the_start(t):
    c = t.cluster(1)
    c.append_lines(LINES, batch=20)
    backup, restored, salvaged = (os.path.join(t.dir, name) for name in ("b", "r", "s"))
    c.cli("backup", backup).ok()
    c.stop()
    t.run(t.replog, "restore", backup, "--dir", restored, "--id", "1").ok()
    os.mkdir(salvaged)
    t.run(t.replog, "wal", "salvage", c[1].dir, os.path.join(salvaged, "wal")).ok()
    for directory in (restored, salvaged):
        lose_end(directory, "cut")
        t.run(t.replog, "wal", "verify", directory).fails("DATA_LOSS", "durable up to seq")
