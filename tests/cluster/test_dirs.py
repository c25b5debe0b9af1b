"""Tests data directories: bootstrap, identity, locks, and damage."""

import os
import re
import shutil
import time

from damage import flip, flip_a_record
from harness import Cluster, check, checkpoint_of, equal, put_back, sound, wait
from http_port import metric


def test_two_empty_directories_beside_a_silent_member_never_form_a_cluster(t):
    c = t.cluster(3, start=False)
    c[1].start()
    c[2].start()
    end = time.monotonic() + 5
    while time.monotonic() < end:
        for node in (c[1], c[2]):
            status = c.status(at=node)
            check(not status or status["leader"] == 0, f"a leader without the third: {status}")
        time.sleep(0.2)
    result = c.cli("append", "k", "v", call_ms=1500)
    result.fails("UNAVAILABLE|DEADLINE_EXCEEDED")
    c[1].kill()  # nor after a restart
    c[1].start()
    wait(lambda: c.status(at=c[1]), 10, "a word of the one that was killed")
    time.sleep(2)
    for node in (c[1], c[2]):
        status = c.status(at=node)
        check(status and status["leader"] == 0, f"a leader without the third: {status}")
    c.cli("init", call_ms=1500).fails("FAILED_PRECONDITION.*member 3 at .* cannot be reached")
    c[3].start()
    c.create()
    c.ready()
    c.wait_equal()


def test_a_wiped_directory_waits_until_it_replaces_the_old_one(t):
    c = t.cluster(3, calm=True)
    lines = [f"k{i}\tv{i}" for i in range(100)]
    first = c.append_lines(lines, batch=10)[0]["first_seq"]
    c.wait_equal()
    wiped = c.others(c.leader())[0]
    wiped.kill()
    shutil.rmtree(wiped.dir)
    wiped.start()
    rest = c.others(wiped)
    waiting = wait(lambda: c.members(at=rest[0])["waiting"], 10, "the directory waits")
    equal([w["id"] for w in waiting], [wiped.id], "who waits")
    member = c.member(wiped.id, c.status(at=rest[0]))
    check(not member["online"] and member["match_seq"] > 0, f"the old directory: {member}")
    equal(c.status(at=wiped)["leader"], 0, "the leader, as the wiped member knows it")
    for _ in range(6):  # each asks another member first
        check(c.status()["leader"] != 0, "status finds the leader with the other endpoints")
    # A repeated `init` creates no second cluster.
    existing = c.cli("init", at=rest[0]).ok().json[0]
    equal(c.cli("init", at=wiped).ok().json[0], existing, "the id of the cluster")
    # The directory does not count: without another member there is no majority.
    other = next(n for n in rest if n is not c.leader(among=rest))
    c.append("k", "two of three are enough")
    other.kill()
    c.cli("append", "k", "no", at=next(n for n in rest if n is not other),
          call_ms=2000).fails("UNAVAILABLE|DEADLINE_EXCEEDED")
    other.start()
    c.leader(among=rest)
    c.cli("member", "replace", str(wiped.id), "--wait", call_ms=20000, timeout=60).ok()
    c.wait_equal()
    equal(c.lines(first, at=wiped)[:100], lines, "the log of the new directory")
    other.kill()
    c.append("k", "the new directory counts", call_ms=20000)
    other.start()


def two_clusters(t):
    a = t.cluster(3, name="a")
    a.append("from", "a")
    a.wait_equal()
    b = t.cluster(3, name="b")
    b.append("from", "b")
    b.wait_equal()
    return a, b


def test_the_directory_of_another_cluster_is_refused(t):
    a, b = two_clusters(t)
    t.nodes_may_end = True  # the stranger is refused, and ends
    a.stop()
    b[2].kill()
    stranger = t.node(2, "a2")
    stranger.port = b[2].port
    mixed = Cluster(t, [b[1], stranger, b[3]])
    stranger.start()  # has its own log file
    wait(lambda: re.search("refused_by_peer .* belongs to cluster", stranger.log()), 10,
         "it is told why")
    wait(lambda: not stranger.alive() or not mixed.member(2, mixed.status(at=b[1]))["online"], 10,
         "status does not count it as online")
    b.append("still", "works", at=f"{b[1].address},{b[3].address}")
    stranger.kill()
    check(stranger.process.returncode in (-9, 1), f"the stranger's end: {stranger.log()[-400:]}")
    b[2].start()
    b.wait_equal()


def test_the_directory_of_another_member_is_refused(t):
    c = t.cluster(3)
    c.append("k", "v")
    c.stop()
    argv = c[2].argv()
    argv[argv.index("--dir") + 1] = c[1].dir
    before = t.files(c[1])
    result = t.run(*argv, timeout=15)
    check(result.rc == 1 and "member" in result.text, f"refused, and says why: {result}")
    equal(t.files(c[1]), before, "its files")


def test_a_directory_that_another_process_holds_is_refused(t):
    c = t.cluster(1)
    argv = c[1].argv()
    argv[argv.index("--listen") + 1] = "127.0.0.1:0"
    result = t.run(*c[1].argv(), timeout=15)  # with the same port
    check(result.rc == 1, f"refused: {result}")
    other = t.node(1, "n1")
    argv = c[1].argv()
    argv[argv.index("--listen") + 1] = other.address
    argv[argv.index("--cluster") + 1] = f"1={other.address}"
    result = t.run(*argv, timeout=15)
    check(result.rc == 1 and c[1].dir in result.text, f"refused, and names the directory: {result}")
    c.append("k", "the first one goes on")


def test_after_the_beginning_the_cluster_flag_only_lists_addresses(t):
    c = t.cluster(3)
    c.append("k", "v")
    c.stop()
    for node in c.nodes:  # all members have new addresses, and each one knows only one other
        node.port = t.node(node.id, f"n{node.id}").port
    for node, known in zip(c.nodes, (c[2], c[3], c[1])):
        node.members = f"{node.id}={node.address},{known.id}={known.address}"
    c.start()
    c.ready()
    equal(c.cli("get", "k").ok().json[0]["value"], "v", "with new addresses")
    c.wait_equal()


def stopped_single(t):
    """Returns a stopped cluster of one node with some records, and their acknowledged lines."""
    t.nodes_may_end = True  # nodes end if they find damage
    c = t.cluster(1)
    lines = [f"k{i}\t{'v' * 200}{i}" for i in range(500)]
    first = c.append_lines(lines, batch=50)[0]["first_seq"]
    time.sleep(0.3)  # wait for the mark of an idle log
    c.stop()
    return c, first, lines


def outcome(t, c, first, lines, what):
    """Starts the node with a damaged directory. It must refuse and name the file, or have all
    records."""
    node = c[1]
    with open(node.log_path, "wb"):
        pass
    node.start()
    end = time.monotonic() + 60
    while time.monotonic() < end:
        if not node.alive():
            check(node.process.returncode == 1, f"{what}: status {node.process.returncode}")
            check(os.path.basename(what.split()[0]) in node.log() or "DATA_LOSS" in node.log(),
                  f"{what}: the refusal names it: {node.log()[-500:]}")
            return "refused"
        status = c.status(call_ms=500)
        if status and status["leader"]:
            got = c.cli("read", "--from", str(first))
            if got.rc != 0:
                check("DATA_LOSS" in got.text, f"{what}: {got}")
                node.kill()
                return "data loss told"
            equal([f"{r['key']}\t{r['value']}" for r in got.json][:len(lines)], lines, f"{what}: log")
            node.kill()
            return "everything is there"
        if status and any(m["state"] == "damaged" for m in status["members"]):
            node.kill()
            return "damaged, and says so"
        time.sleep(0.1)
    node.kill()
    check("DATA_LOSS" in node.log() or "damage" in node.log(),
          f"{what}: neither serves nor says why: {node.log()[-500:]}")
    return "says so and waits"


def test_damaged_files_are_refused_or_repaired_never_lost_silently(t):
    c, first, lines = stopped_single(t)
    pristine = t.copy(c[1], "pristine")
    files = [f for f in t.files(c[1]) if not f.startswith("store") and not f.endswith(".pid")]
    print("files:", sorted(files))
    used = {f: used_bytes(os.path.join(pristine, f)) for f in files}
    cases = []
    for file in sorted(files):
        if not used[file]:
            continue
        spots = sorted({0, min(40, used[file] - 1), used[file] // 2, max(0, used[file] - 16)})
        cases += [(file, spot) for spot in spots]
    for file, spot in cases:
        put_back(pristine, c[1].dir)
        flip(os.path.join(c[1].dir, file), spot)
        print(f"{file} at {spot}: {outcome(t, c, first, lines, f'{file} at {spot}')}")


def used_bytes(path):
    """Returns the number of bytes up to the last one that is not zero."""
    with open(path, "rb") as f:
        return len(f.read().rstrip(b"\0"))


def test_missing_files_are_refused(t):
    c, _, _ = stopped_single(t)
    pristine = t.copy(c[1], "pristine")
    # what a member makes again without loss
    spare = re.compile(r"(?i)^store|\.pid$|lock|RESERVE|^ages$|^SCRUB$|/END$")
    for file in sorted(t.files(c[1])):
        if spare.search(file):
            continue
        if not used_bytes(os.path.join(pristine, file)):
            continue
        put_back(pristine, c[1].dir)
        os.unlink(os.path.join(c[1].dir, file))
        result = t.run(*c[1].argv(), timeout=15)
        equal(result.rc, 1, f"without {file}: {result}")


def test_a_copied_directory_is_refused_until_it_is_declared_as_moved(t):
    c = t.cluster(3)
    c.append_lines(["a\t1"])
    c.wait_equal()
    node = c.others(c.leader())[0]
    node.stop()
    old = t.copy(node, "old")
    shutil.rmtree(node.dir)
    shutil.move(old, node.dir)
    result = t.run(*node.argv(), timeout=15)
    equal(result.rc, 1, f"status: {result}")
    check("is a copy" in result.text and "replog moved DIR" in result.text, result.text)
    t.run(t.replog, "wal", "verify", node.dir).ok()
    for answer in (b"can be used at this place", b"has not been moved"):
        check(answer in t.run(t.replog, "moved", node.dir).ok().out, f"moved: {answer}")
    node.start()
    c.append_lines(["b\t2"])
    c.wait_equal()


def test_the_scrub_finds_rot_and_has_it_repaired(t):
    c = t.cluster(3, http=True, extra=["--segment-bytes", "1M", "--scrub-start-ms", "300"])
    acks = c.append_lines([f"k{i}\t{'v' * 1000}{i}" for i in range(3000)], batch=50)
    c.wait_equal()
    # otherwise the store would read the log again
    checkpoint_of(c, acks[-1]["last_seq"])
    rotten, sound = c.others(c.leader())
    for node in (rotten, sound):
        node.kill()
    first = flip_a_record(rotten, sorted(f for f in t.files(rotten) if f.endswith(".seg")),
                          b"v" * 1000)
    for node in (rotten, sound):
        node.start()
    c.ready()
    wait(lambda: metric(rotten, "scrub_errors_total") == 1, 20, "the rot is found")
    said = [line for line in rotten.log().splitlines() if "scrub_found_damage" in line]
    check(said and os.path.basename(first) in said[0] and "offset" in said[0], f"where: {said}")
    wait(lambda: "segment_repaired" in rotten.log(), 20, "another member repairs it")
    wait(lambda: metric(rotten, "damaged") == 0, 10, "the metric says so")
    wait(lambda: metric(sound, "scrubbed_bytes_total") > 3000 * 1000, 20, "a whole round")
    equal(metric(sound, "scrub_errors_total"), 0, "errors of a sound log")
    c.append("k", "all go on")
    rotten.kill()
    t.verify(rotten).ok()


def test_truncation_right_after_damage_gets_rid_of_it(t):
    """Nobody can repair a cluster of one member."""
    c = t.cluster(1, extra=["--segment-bytes", "1M", "--scrub-start-ms", "300"])
    acks = c.append_lines([f"k{i}\t{'v' * 1000}{i}" for i in range(3000)], batch=50)
    c.wait_equal()
    checkpoint_of(c, acks[-1]["last_seq"])
    rotten = c[1]
    rotten.kill()
    flip_a_record(rotten, sorted(f for f in t.files(rotten) if f.endswith(".seg")), b"v" * 1000)
    rotten.start()
    c.ready()
    wait(lambda: c.member(rotten.id)["state"] == "damaged", 20, "the damage is found")
    seq = int(re.search(r"scrub_found_damage.*?seq (\d+)", rotten.log()).group(1))
    upto = next(a["last_seq"] for a in acks if a["last_seq"] >= seq)
    checkpoint_of(c, acks[-1]["last_seq"])
    result = c.cli("truncate", "--upto", str(upto)).ok().json[0]
    equal((result["first_seq"], result["held_by"]), (upto + 1, []), "truncate")
    c.append("k", "all go on")
    c.wait_equal()
    check(rotten.alive(), "a damaged member truncates its log")
    rotten.kill()
    rotten.start()
    c.wait_equal()
    time.sleep(2)  # the time for a scrub
    check(c.member(rotten.id)["state"] != "damaged", "the damage is gone")
    rotten.kill()
    equal(t.verify(rotten).ok().json[0]["first_seq"], upto + 1, "first seq of the sound log")


def test_a_damaged_follower_is_repaired_or_stays_out_while_the_others_go_on(t):
    c = t.cluster(3)
    lines = [f"k{i}\t{'v' * 500}{i}" for i in range(2000)]
    first = c.append_lines(lines, batch=50)[0]["first_seq"]
    c.wait_equal()
    time.sleep(0.3)
    follower = c.others(c.leader())[0]
    follower.kill()
    logs = [f for f in t.files(follower) if f.endswith(".seg")]
    logs.sort(key=lambda f: used_bytes(os.path.join(follower.dir, f)), reverse=True)
    largest = flip_a_record(follower, logs, b"v" * 500)
    follower.start()
    c.append("k", "the others go on")
    time.sleep(3)
    equal(c.lines(first)[:2000], lines, "the log, from any node")
    if follower.alive():
        got = c.cli("read", "--from", str(first), "--node", at=follower)
        sound(got.rc == 1 or [f"{r['key']}\t{r['value']}" for r in got.json][:2000] == lines[:len(got.json)],
              f"what the damaged one serves: {got}")
        member = c.member(follower.id)
        print(f"the damaged follower is {member['state']}, match_seq {member['match_seq']}")
    else:
        check("DATA_LOSS" in follower.log() and str(largest).split("/")[-1] in follower.log(),
              f"it names the file: {follower.log()[-500:]}")
