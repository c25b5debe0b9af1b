"""Tests the figures of timers in lists, metrics and the page, and logs that begin at an offset."""

import json
import re
import shutil
from typing import Any

from browser import browser
from c_program import build_with_library
from harness import Cluster, Node, Test, becomes, check, equal, needs, wait
from http_port import fetch, metric, scrape
from named_logs import Logs
from stock_grpc import fails

DAY_MS = 86_400_000
MAX_OFFSET = 2**62 - 1
TEN_MINUTES_OF_DELAYS_MS = [int(300 * 1.14**i) for i in range(60)]


def shown(node: Node) -> Any:
    return json.loads(fetch(node, "/status.json"))["named_logs"]


def figures(log: Any) -> list[int]:
    return [log["timers"], log["timer_bytes"], log["timer_late_ms"]]


def metrics(node: Node, log_id: int = 0) -> list[float]:
    """Returns the figures of one log, or of all."""
    values = scrape(node)
    series = f'replog_named_log_%s{{log_id="{log_id}"}}' if log_id else "replog_named_logs_%s"
    return [values[series % name] for name in ("timers", "timer_bytes", "timer_late_seconds")]


def later(logs: Logs, log: str, *delays_ms: int, size: int = 1) -> Any:
    """Sets a timer for each delay, and returns the first seq."""
    records = [logs.pb.WriteRecord(value=bytes(size), delay_ms=ms) for ms in delays_ms]
    return logs("Append", log=log, records=records).first_seq


def row(t: Test, c: Cluster, log: str) -> str:
    result = t.run(t.replog, "-e", c.endpoints, "log", "list", log).ok()
    return str(result.out.splitlines()[1], "ascii")


def restart(t: Test, c: Cluster, *options: str) -> Logs:
    """Kills and starts the only member, and returns a new connection."""
    c[1].kill()
    c[1].extra = list(options)
    c[1].start()
    return Logs(t, c.leader())


def stop_timers(t: Test, c: Cluster) -> Logs:
    needs(shutil.disk_usage(t.dir).free < 1 << 40, "no reserve makes this disk count as full")
    return restart(t, c, "--reserve-bytes", "1024G")


def test_lists_and_metrics_count_waiting_timers(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    log_id = logs.create("mail").id
    logs.create("plain")
    logs.put("plain", b"", bytes(20000))
    later(logs, "mail", 1, DAY_MS)
    later(logs, "mail", DAY_MS, size=50000)
    logs("Append", log="mail", records=[logs.pb.WriteRecord(key=b"k", ttl_ms=DAY_MS)])
    becomes(lambda: logs.info("mail").records, 2, 10, "the records after the first timer")
    wanted = [3, sum(timer.bytes for timer in logs("ListTimers", log="mail").timers), 0]
    equal([figures(log) for log in c.cli("log", "list").ok().json], [wanted, [0, 0, 0]], "the list")
    equal([row(t, c, log).split("  ")[-1] for log in ("mail", "plain")],
          [f"unlimited; 3 timers, {wanted[1] / 1024:.1f} KiB", "unlimited"], "the ends of the rows")
    becomes(lambda: figures(shown(c[1])), wanted, 10, "the totals")
    equal([figures(log) for log in shown(c[1])["logs"]], [wanted, [0, 0, 0]], "the logs by size")
    equal([metrics(c[1]), metrics(c[1], log_id)], [wanted, wanted], "the metrics")


def test_a_follower_has_the_totals_of_all_logs(t: Test) -> None:
    c = t.cluster(2, http=True, calm=True)
    logs, (follower,) = Logs(t, c.leader()), c.others(c.leader())
    ids = [logs.create(f"l{i}").id for i in range(40)]
    seqs = [later(logs, f"l{i}", DAY_MS, size=100 * i) for i in range(40)]
    becomes(lambda: shown(follower)["timers"], 40, 10, "the timers")
    equal([log["id"] for log in shown(follower)["logs"]], ids[::-1][:32], "the largest logs")
    logs("CancelTimer", log="l0", seq=seqs[0])
    logs("DeleteLog", log="l1")
    size = sum(log.timer_bytes for log in logs("ListLogs").logs)
    becomes(lambda: metrics(follower), [38, size, 0], 10, "the totals")


def test_a_small_log_with_late_timers_is_found_among_many(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    for i in range(300):  # more than a member examines at a time
        logs.create(f"large{i}", no_kv=True)
        later(logs, f"large{i}", 1, DAY_MS, size=5000)
    becomes(lambda: sum(log.timers for log in logs("ListLogs").logs), 300, 10, "the timers")
    log_id = logs.create("small", no_kv=True).id
    later(logs, "small", *TEN_MINUTES_OF_DELAYS_MS)
    logs = stop_timers(t, c)
    first_ms = wait(lambda: shown(c[1])["timer_late_ms"], 30, "the lateness")
    wait(lambda: shown(c[1])["timer_late_ms"] > first_ms, 10, "it grows without appends")
    for found in (shown(c[1])["logs"], c.cli("log", "list").ok().json):
        equal([(log["id"], log["timer_late_ms"] > first_ms) for log in found
               if log["timer_late_ms"]], [(log_id, True)], "the late logs")
    for seconds in (metrics(c[1])[2], metrics(c[1], log_id)[2]):
        check(first_ms < seconds * 1000 < logs.info("small").timer_late_ms + 1000, f"{seconds} s")
    check(re.search(r"; \d+ timers, [\d.]+ KiB, \d+ s late$", text := row(t, c, "small")), text)
    logs = restart(t, c)
    wait(lambda: metric(c[1], "named_logs_timers") and metrics(c[1])[2] == 0
         and logs.info("small").timer_late_ms == 0, 20, "the timers catch up")


def test_the_page_shows_timers_and_their_lateness(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    waiting, late = logs.create("waiting").id, logs.create("late").id
    later(logs, "waiting", DAY_MS, size=10200)
    later(logs, "late", *TEN_MINUTES_OF_DELAYS_MS)
    stop_timers(t, c)
    wait(lambda: shown(c[1])["timer_late_ms"], 30, "the lateness")
    with browser(t, f"http://127.0.0.1:{c[1].http_port}/") as page:
        page.shows(f'#logs [data-key="{late}"] .warning', "s late")
        page.shows("#logs tfoot .warning", "s late")
        equal(page.text(f'#logs [data-key="{waiting}"] p'), "1 timer, 10 KiB", "a punctual log")
        page.check_layout("timers")


def test_the_c_library_counts_timers_and_sets_a_first_offset(t: Test) -> None:
    program = build_with_library(t, "tests/cluster/clients/log_figures.c")
    c = t.cluster(1)
    logs = Logs(t, c[1])
    logs.create("mail")
    later(logs, "mail", DAY_MS, 2 * DAY_MS)
    equal(t.run(program, c.endpoints).ok().json, [[2, logs.info("mail").timer_bytes, 0]], "figures")


def test_a_log_begins_at_its_first_offset(t: Test) -> None:
    c = t.cluster(1)
    logs = Logs(t, c[1])
    fails(lambda: logs.create("copy", first_offset=MAX_OFFSET + 1), "INVALID_ARGUMENT",
          f"limit {MAX_OFFSET}")
    info = logs.create("copy", first_offset=MAX_OFFSET)
    equal((info.records, info.appended_records, info.records_per_s), (0, MAX_OFFSET, 0), "the log")
    equal(logs.create("copy", first_offset=5), info, "the log after another CreateLog")
    equal(logs.read("copy", from_offset=MAX_OFFSET), [], "its records")
    logs("CreateConsumer", log="copy", consumer=logs.pb.Consumer(name="mailer"))
    seqs = [logs.put("copy", b"k") for _ in range(3)]
    info = logs.info("copy")
    equal((info.records, info.lag, info.lost_consumers, info.records_per_s <= 3), (3, 3, 0, True),
          "the figures")
    equal([(r.seq, r.offset - MAX_OFFSET) for r in logs.read("copy", from_seq=1)],
          list(zip(seqs, range(3))), "the offsets")
    fails(lambda: logs.read("copy", from_offset=MAX_OFFSET - 1), "OUT_OF_RANGE")


def test_a_first_offset_survives_trims_and_restarts(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    logs.create("old")
    equal(logs.create("old", first_offset=7).appended_records, 0, "the offset of an existing log")
    log_id = logs.create("copy", first_offset=2**60).id
    seqs = [logs.put("copy", b"") for _ in range(3)]
    logs = restart(t, c)
    logs("Truncate", log="copy", upto=seqs[0])
    becomes(lambda: logs.info("copy").records, 2, 20, "the records after the trim")
    logs = restart(t, c)
    equal([r.offset - 2**60 for r in logs.read("copy")], [1, 2], "the offsets")
    series = f'replog_named_log_appended_records_total{{log_id="{log_id}"}}'
    becomes(lambda: scrape(c[1]).get(series), 3, 10, "a counter that a double can hold")
