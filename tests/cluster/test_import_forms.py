"""Tests `replog append` with the output of other programs, and at the limits of a batch."""

import json
import os
import subprocess
from datetime import UTC, datetime, timedelta

from harness import Cluster, Result, Test, check, equal, sound, wait

DUE = datetime(2100, 7, 1, 10, tzinfo=UTC)
DUE_S = int(DUE.timestamp())
BERLIN = {**os.environ, "TZ": "CET-1CEST,M3.5.0,M10.5.0/3", "LC_ALL": "C"}


def start(t: Test) -> Cluster:
    c = t.cluster(1)
    c.cli("log", "create", "a").ok()
    return c


def lines(*records: dict, indent: int | None = None) -> str:
    return "".join(json.dumps({"key": "k", "value": "v", **r}, indent=indent) + "\n"
                   for r in records)


def load(c: Cluster, data: str | bytes, *options: object) -> Result:
    return c.cli("--log", "a", "append", "--file", "-", "--format", "json", *options,
                 stdin=data.encode() if isinstance(data, str) else data)


def stored(c: Cluster, result: Result, field: str) -> list:
    """Returns a field of the records from the first append of a command on."""
    check(result.json, f"an append: {result}")
    return [r.get(field) for r in c.read("--log", "a", "--from", result.json[0]["first_seq"])]


def due_times_s(c: Cluster) -> list[float]:
    return [timer["due_us"] / 1e6 for timer in c.cli("--log", "a", "timer", "list").ok().json]


def test_options_take_the_output_of_date(t: Test) -> None:
    c = start(t)
    append = (t.replog, "-e", c.endpoints, "--log", "a", "append", "k", "v")
    forms = ("--", "-u", "-R", "-Ihours", "-Ins", "--rfc-3339=ns", "+%s", "+%s%3N", "+%s%N",
             "+%s.%N")
    for form in forms:
        text = t.run("date", "-d", f"@{DUE_S}", form, env=BERLIN).ok().out.decode()
        for option in ("--at", "--time"):
            t.run(*append, option, text, env=BERLIN).ok()
    for option in ("--at", "--time"):
        t.run(*append, option, "21000701", env={**os.environ, "TZ": "UTC"}).ok()
        for text, cause in (("2032-10-31 02:30", "twice"), ("10:00:00", "date is missing"),
                            ("21000701", "no zone"), ("Thu Jul  1 12:00:00 2100", "no zone")):
            got = t.run(*append, option, text, env=BERLIN)
            check(got.rc == 2 and cause in got.text, got)
    expected = [DUE_S] * len(forms) + [DUE_S - 10 * 3600]
    equal(due_times_s(c), sorted(expected), "due times")
    equal([r["event_time_ms"] / 1000 for r in c.read("--log", "a")], expected, "event times")
    t.run(*append, "--at", "tomorrow 09:00", env=BERLIN).ok()
    t.run(*append[:-2], "--file", "-", "--format", "json", env=BERLIN,
          stdin=lines({"at_ms": "2100-07-01 12:00"}).encode()).fails("no zone")


def test_a_header_may_have_the_form_of_http(t: Test) -> None:
    c = start(t)
    for text, name, value in (("Accept: a/b; q=1\r", "Accept", "a/b; q=1"), ("a:b:c", "a", "b:c"),
                              ("a:", "a", ""), ("a=b: c ", "a", "b: c "), ("a:b: =", "a:b", "=")):
        got = c.cli("--log", "a", "append", "--header", text, "k", "v").ok()
        equal(stored(c, got, "headers"), [[{"name": name, "value": value}]], text)
    for text in ('{"a": "b"}', "a:b=c", "a = b"):
        equal(c.cli("--log", "a", "append", "--header", text, "k", "v").rc, 2, text)


def test_fields_may_have_the_forms_of_jq_and_the_libraries(t: Test) -> None:
    c = start(t)
    one = {"type": "Buffer", "data": [49]}
    headers = [{"name": "a", "value": "1"}, {"name": "b", "value": None}]
    cases: list[tuple[str, object, list[dict]]] = [
        ("headers", headers, [{"headers": form} for form in (
            {"a": 1, "b": None}, {"a": ["1"], "b": [None]}, [["a", one], ["b", None]],
            [{"key": "a", "value": 1}, {"key": "b", "value": None}])]),
        ("key", "1", [{"key": 1}, {"key": one}, {"key": None, "keyB64": "MQ=="}]),
        ("value", '{"a \\" b":[true]}', [{"value": {'a " b': [True]}}]),
        ("value", '{"type":"Buffer","data":[256]}', [{"value": {**one, "data": [256]}}]),
        ("op", "PUT", [dict.fromkeys(("op", "seq", "ends_batch", "value_b64", "ttl", "header")),
                       {"timeUs": "1", "id": 1, "items": []}]),
        ("ttl_ms", 86400000, [{"ttlMs": 864e5}, {"ttl-ms": "86400000"}, {"ttl_ms": 86399999.5},
                              {"ttl_ms": str(timedelta(1))}, {"ttl_ms": "P1D", "expires_us": 0}]),
        ("event_time_ms", DUE_S * 1000,
         [{"eventTimeMs": DUE_S * 1000 + 0.5}, {"event_time_ms": str(DUE)}])]
    for field, value, records in cases:
        got = load(c, lines(*records)).ok()
        equal((stored(c, got, field), got.text), ([value] * len(records), ""), field)
    got = load(c, lines({"at_ms": DUE.isoformat()}, {"atMs": DUE_S * 1000},
                        {"delayMs": 1e8}, {"delay_ms": "1h"})).ok()
    equal((stored(c, got, "key"), due_times_s(c).count(DUE_S)), ([], 2), "records for later")
    load(c, lines({"value": None})).fails("not null", "DELETE")
    load(c, lines({"if": {"key": "k", "seq": "0"}})).fails("ABORTED")


def test_a_doubtful_field_is_refused(t: Test) -> None:
    c = start(t)
    misses = {"ttl_seconds": "ttl_ms", "dealy_ms": "delay_ms", "dueAt": "at_ms", "if_seq": "if",
              "header": "headers", "eventTime": "event_time_ms", "ttl": "ttl_ms", "operation": "op",
              "expiration": "ttl_ms"}
    for miss, field in misses.items():
        load(c, lines({miss: 5})).fails(f'line 1: the field "{miss}" is unknown: write "{field}"')
    for mark in ({"deleted": True}, {"tombstone": 1}, {"__deleted": "true"}, {"action": "delete"}):
        load(c, lines(mark)).fails(f'"{next(iter(mark))}" is unknown', '"op":"DELETE"')
    for times in ({"expires_us": DUE_S * 1000}, {"expires_us": DUE_S * 10**9},
                  {"time_us": DUE_S, "ttl_ms": 5}):
        load(c, lines(times)).fails("16 digits")
    odd: list[tuple[dict, str]] = [
        ({"value": str(b"v")}, "Python"), ({"event_time_ms": DUE_S}, "multiply seconds"),
        ({"event_time_ms": DUE_S * 10**6}, "divide microseconds")]
    for record, cause in (*odd, ({"headers": {"name": "a", "value": "b"}}, "two headers"),
                          ({"at_ms": DUE_S}, "multiply seconds"), ({"at_ms": 5000}, "delay_ms")):
        load(c, lines(record)).fails("line 1", cause)
    equal((c.read("--log", "a"), due_times_s(c)), ([], []), "the records after the refusals")
    load(c, lines(*({**record, "offset": 0} for record, _ in odd))).ok()
    equal(len(load(c, c.cli("--log", "a", "read").ok().out).ok().json), 3, "their export")
    result = load(c, lines({"deleted": False, "__deleted": "false", "action": "login"},
                           {"deleted": True, "op": "DELETE"})).ok()
    equal(stored(c, result, "op"), ["PUT", "DELETE"], "lines whose marks agree with them")
    for field in ("expires_us", "ttlMs"):
        c.cli("append", "--file", "-", "--format", "json",
              stdin=lines({field: 5}).encode()).fails("needs a named log")


def test_an_export_keeps_the_expiry_of_its_keys(t: Test) -> None:
    c = start(t)
    c.cli("log", "create", "source").ok()
    for key, ttl in (("k", "1d"), ("old", "1s")):
        c.cli("--log", "source", "append", key, "v", "--ttl", ttl).ok()
    expires_us = c.cli("--log", "source", "get", "k").ok().json[0]["expires_us"]
    export = c.cli("--log", "source", "read").ok()
    equal((export.json[0]["expires_us"], export.text), (expires_us, ""), "the export")
    wait(lambda: c.cli("--log", "source", "get", "old").rc == 1, 20, "the expiry")
    of_0_8 = lines(*({k: v for k, v in r.items() if k != "expires_us"} for r in export.json))
    for data in (export.out, of_0_8):
        result = load(c, data).ok()
        ttls = [ttl for ttl in stored(c, result, "ttl_ms") if ttl]
        check(86400000 - 60000 < ttls[0] < 86400000 - 900 and ttls[1] == 1, f"the TTLs: {ttls}")


def test_an_export_has_the_records_for_later_or_is_refused(t: Test) -> None:
    c = start(t)
    source = ("--log", "source")
    at_ms = DUE_S * 1000
    c.cli("log", "create", "source").ok()
    c.cli(*source, "append", "now", "v", "--ttl", "1h").ok()
    later = [{"key": "a", "value_b64": "/w==", "ttl_ms": 60000, "event_time_ms": 7, "at_ms": at_ms,
              "headers": [{"name": "h", "value": None}], "op": "PUT", "ends_batch": False},
             {"key": "now", "at_ms": at_ms, "op": "DELETE", "ends_batch": True},
             {"key": "b", "value": "v", "at_ms": at_ms + 1, "op": "PUT", "ends_batch": True}]
    c.cli(*source, "append", "--file", "-", "--format", "json",
          stdin=json.dumps(later).encode()).ok()
    c.cli("log", "create", "copy").ok()
    importing = ("--log", "copy", "append", "--file", "-", "--format", "json")
    c.cli(*importing, stdin=c.cli(*source, "read").ok().out).fails("line 1", "--timers")
    equal(c.read("--log", "copy"), [], "the records after the refusal")
    c.cli(*importing, stdin=c.cli(*source, "read", "--timers").ok().out).ok()
    for log in ("source", "copy"):
        now, *rest = c.cli("--log", log, "read", "--timers").ok().json
        equal(now["key"], "now", f"the record of {log}")
        equal([{k: v for k, v in r.items() if k != "seq"} for r in rest], later, log)
    equal(c.cli(*source, "read", "--timers", "--count", 1).rc, 2, "the status for a part of a log")


def test_an_export_fails_if_a_record_for_later_fires_meanwhile(t: Test) -> None:
    c = start(t)
    c.cli("log", "create", "source").ok()
    c.cli("--log", "source", "append", "--file", "-", stdin=(b"x" * 100000 + b"\n") * 20).ok()
    c.cli("--log", "source", "append", "later", "v", "--delay", "2s").ok()
    with subprocess.Popen([t.replog, "-e", c.endpoints, "--json", "--log", "source", "read",
                           "--timers"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as export:
        export.stdout.readline()  # the full pipe now stops it
        wait(lambda: c.cli("--log", "source", "get", "later").rc == 0, 20, "the timer")
        out, text = export.communicate(timeout=30)
    sound(b'"later"' in out or export.returncode == 1 and b"export again" in text, f"{text}")


def test_each_layout_is_imported_and_can_be_continued(t: Test) -> None:
    c = start(t)
    values = ['},{"\\', "é名\U0001f600", "third", "]"]
    records = [{"key": "k", "value": v, "headers": [{"key": "a", "value": "b"}]} for v in values]
    for text in (lines(*records, indent=2), json.dumps(records, ensure_ascii=False),
                 json.dumps(records, indent=2), "\n".join(json.dumps([r]) for r in records)):
        for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
            data = ("\ufeff" + text.strip().replace("\n", "\r\n")).encode(encoding)
            equal(stored(c, load(c, data).ok(), "value"), values, f"{encoding}: {text}")
        stopped = load(c, text.replace('"third"', "null")).fails("not null")
        load(c, text, "--skip", stopped.text.split()[-1]).ok()
        equal(stored(c, stopped, "value"), values, f"continued: {text}")
    load(c, lines(*records, indent=2), "--skip", 4).fails("divides an object.* 10$")
    load(c, json.dumps(records)[:-1]).fails("array is cut off")
    for rest in (b"a", b"\0\xd8", b"\0\xdc", b"\0\xd8a\0"):
        load(c, b"\xff\xfe" + rest).fails("half a character")
    for broken in ('{"key":\n', '{"key":"\n', "{\n\n", "[INFO] {\n"):
        load(c, broken + lines({})).fails("line 1: expected")
        equal(stored(c, load(c, broken + lines({}), "--skip", 1).ok(), "key"), ["k"], broken)


def test_a_limit_splits_only_a_batch_that_need_not_be_whole(t: Test) -> None:
    c = start(t)
    timed: list[dict] = [{"at_ms": (DUE_S + n) * 1000} for n in range(200)]
    for first, options in (({}, ["--whole-batches"]), ({"if": [{"key": "k", "seq": 0}]}, []),
                           ({"log": "b"}, [])):
        load(c, lines(*({**r, **first} for r in timed)), "--batch", 100,
             *options).fails("--batch 64 ", "--skip 0$")
    load(c, lines(*({**r, "ends_batch": False} for r in timed))).fails("line 65", "--skip 0$")
    stopped = load(c, lines(*timed[:170], {"key": "k" * 70000}), "--batch", 100)
    stopped.fails("key has", "--skip 164$")
    load(c, lines(*timed), "--batch", 100, "--skip", 164).ok()
    equal(due_times_s(c), [DUE_S + n for n in range(200)], "due times")
    load(c, lines(*timed[:70], {"log": "b"}), "--batch", 100).fails("whole batch", "--skip 64$")
    large = json.dumps([{"key": "", "value": "v" * 10**6}] * 8)  # exceeds the limit of a line
    load(c, large, "--batch", 100, "--whole-batches").fails("--batch 3 ")
    got = load(c, large, "--batch", 3).ok()
    equal(sum(a["last_seq"] - a["first_seq"] for a in got.json), 8, "large records")
