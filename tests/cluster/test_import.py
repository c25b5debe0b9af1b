"""Tests `replog append` and `replog get` as docs/use/shell.md describes them."""

import base64
import contextlib
import gzip
import json
import os
import re
import signal
import subprocess
import threading
import time

from harness import PATIENCE, SLOW, Test, check, equal, paused, spawn, wait
from small_disks import fill, small_disk

JSON = ("--format", "json")
LIMIT_S = 30 * SLOW * PATIENCE


def load(c, data, *args, **kwargs):
    return c.cli("append", "--file", "-", *args, stdin=data, **kwargs)


def encode(*records):
    return "".join(json.dumps(r) + "\n" for r in records).encode()


def put(key, **fields):
    return {"op": "PUT", "key": key, "value": "v", **fields}


def appended(c, result):
    """Returns the records from the first append of a command on, without their positions."""
    return [{k: v for k, v in r.items() if k not in ("seq", "term", "time_us")}
            for r in c.read("--from", result.ok().json[0]["first_seq"])]


def start(c, *args, stdout=subprocess.DEVNULL):
    return spawn([c.test.replog, "-e", c.endpoints, "append", "--file", "-", *args], bufsize=0,
                 stdin=subprocess.PIPE, stdout=stdout, stderr=subprocess.PIPE)


def failure(process):
    equal(process.wait(LIMIT_S), 1, "exit status")
    return process.stderr.read().decode()


def safe_skip(text):
    found = re.search(r"before line (\d+): .*--skip (\d+)", text)
    check(found and int(found[1]) == int(found[2]) + 1, f"names the safe line: {text}")
    return int(found[2])


def send_first_line(c, process):
    process.stdin.write(b"0\tv\n")
    wait(lambda: c.cli("get", "0").rc == 0, 20, "the first line")


def keys(c):
    """Returns the keys in the log. The harness appends records without one."""
    return [r["key"] for r in c.read() if r["key"]]


def check_prefix(c, n):
    c.cli("checkpoint").ok()
    equal(keys(c), [str(i) for i in range(n)], "keys in the log")


def test_values(t):
    c = t.cluster(1)
    for args, value in (("k -5", "-5"), ("k -east --ack all", "-east"), ("k -- -h", "-h"),
                        ("-- k --help", "--help"), ("k --helper", "--helper"), ("k -hi", "-hi"),
                        ("k --", "--"), ("k -- -6", "-6"), ("-- k -7", "-7"), ("k --json w", "w"),
                        ("k --ack all v", "v"), ("--ack all k --file", "--file")):
        equal(appended(c, c.cli("append", *args.split()))[0]["value"], value, args)
    for args in ("append k v w", "append k --ack all", "append k v --value-file -", "get --raw k",
                 "append k v --skip 1", "append --file - --format csv", "append --file - k v"):
        equal(c.cli(*args.split()).rc, 2, args)
    get = (t.replog, "-e", c.endpoints, "get", "k")
    for args, value in (("k --value-file -", bytes(range(256)) * 4096), ("k --value-file=-", b""),
                        ("--value-file /dev/stdin k --json", b"a\r\n")):
        c.cli("append", *args.split(), stdin=value).ok()
        equal(t.run(*get, "--raw").ok().out, value, "get --raw")
        equal(t.run(*get).ok().out, value + b"\n", "get")
    c.cli("append", "k", "--value-file", "/dev/zero").fails("1048576")
    c.cli("append", "k", "--value-file", t.dir).fails("directory")
    c.cli("append", "--file", t.dir).fails("directory")


def test_export_and_import(t):
    c, copy = t.cluster(1), t.cluster(1, name="copy")
    binary = base64.b64encode(bytes(range(256))).decode()
    records = [put("a", value="\t\n\0é\r", ends_batch=True), put("b", ends_batch=False),
               {"op": "PUT", "key_b64": "//8=", "value_b64": binary, "ends_batch": False},
               {"op": "DELETE", "key": "b", "ends_batch": True}, put("", value="", ends_batch=True)]
    source = load(c, encode(*records), *JSON)
    equal(appended(c, source), records, "the source")
    pairs = appended(copy, load(copy, c.cli("scan").ok().out, *JSON))
    equal(pairs, [records[0], {**records[2], "ends_batch": True}], "a scan")
    for read, batch in (((), 1), (("--markers",), 1), ((), 2)):
        export = c.cli("read", "--from", source.json[0]["first_seq"] - 1, *read).ok().out
        result = load(copy, export, *JSON, "--batch", batch)
        equal(appended(copy, result), records, f"read {read} into batches of {batch}")
    largest = put("\1" * 65536, value="\1" * 1048576, ends_batch=True)
    equal(appended(c, load(c, encode(largest), *JSON)), [largest], "the longest line")


def test_malformed_input(t):
    c = t.cluster(1)
    good = b""
    cases = ((b'{"key":"k","val', "JSON"), (b"[1]", "array"), (b'{"key":"k"}', "value_b64"),
             (encode(put(None)), "string"), (encode(put("k", op="upsert")), "DELETE"),
             (b'{"key":"k","value_b64":"a=bc"}', "base64"), (b"x" * (8 << 20), "longer than"),
             (encode(put("k", ends_batch=False)), "cut off"))
    for n, (bad, cause) in enumerate(cases):
        good += encode(put(str(n)))
        result = load(c, good + bad, *JSON, "--skip", n).fails("INVALID_ARGUMENT", cause)
        equal(safe_skip(result.text), n + 1, cause)
    load(c, good, "--skip", 99).fails("fewer than --skip$")
    load(c, encode(put("a", ends_batch=False), put("b", ends_batch=True)), *JSON,
         "--skip", 1).fails("divides")
    check_prefix(c, len(cases))
    load(c, b'{"key":"k","value":"v","seq":1}\n', *JSON).fails("as_of_seq", "saved scan")
    load(c, encode(put("k")) + b"x", *JSON, "--ack", "leader").fails("--skip 1, unless the leader")


def test_text_from_other_systems(t):
    c = t.cluster(1)
    windows = "\ufeffa\t1\r\nb\t2".encode()
    load(c, windows).ok()
    load(c, windows, "--format", "bytes").ok()
    load(c, '\ufeff{"key":"c","value":"3"}\r\n\r\n'.encode(), *JSON).ok()
    for encoding in ("utf-32", "utf-16-le", "utf-16-be"):
        load(c, "a\t1\n".encode(encoding)).fails("iconv")
    load(c, b"a\t1\rb\t2\r").fails("CR alone")
    equal(c.lines()[-6:], ["ready", "a\t1", "b\t2", "\ufeffa\t1\r", "b\t2", "c\t3"], "records")
    for export in (t.run(t.replog, "-e", c.endpoints, "read").out, c.cli("read").out):
        load(c, export).fails("line 1", "--format json")
        equal(load(c, export, "--format", "tsv").ok().text, "", "no warning")
    for data in ("名\t1\n".encode("utf-16-le"), "\na\t1\n".encode("utf-16-le"),
                 "a\t1\n".encode("utf-32-be"), b"a\t\0\n"):
        load(c, data).fails("NUL byte", "iconv", "--format bytes")
    mixed = b"a\t1\rb\t2\r\n"
    for n_before in (0, 2000):
        before = c.lines()
        load(c, b"k\tv\n" * n_before + mixed).fails("a CR inside", "--format tsv")
        equal(c.lines(), before + ["k\tv"] * n_before, "records after the refusal")
    load(c, mixed, "--format", "tsv").ok()
    equal(c.cli("get", "a").ok().json[0]["value"], "1\rb\t2", "the confirmed value")


def test_csv_and_gzip_are_refused_with_the_right_command(t: Test) -> None:
    c = t.cluster(1)
    before = c.lines()
    packed = gzip.compress(b"d\t1\n", mtime=0)
    guid = b"{3F2504E0-4F89-11D3-9A0C-0305E82C3301}"
    for data, pairs in (
            (b"a,1\n\nb,2\n", {"a": "1", "b": "2"}), (b"c;1,5\n", {"c": "1,5"}),
            (b'\xef\xbb\xbf"id","name"\r\n"7","Doe; ""J"",\nJr"\r\n', {"7": 'Doe; "J",\nJr'}),
            (guid + b",1,2\n", {guid.decode(): '["1","2"]'}), (packed, {"d": "1"})):
        text = load(c, data).fails("line 1", "confirm with --format").text
        command = re.search("it with (.*?) <?FILE", text)[1]
        equal(c.lines(), before, "the records after a refusal")
        check(data == packed or "--skip 1" not in text, text)
        converted = t.run("sh", "-c", command, stdin=data).ok().out
        result = load(c, converted, *("--format", "json") * (data != packed))
        equal({r["key"]: r["value"] for r in appended(c, result)}, pairs, f"after {command}")
        before = c.lines()
    load(c, b"Stock\nc;1\n").fails("line 2 is doubtful", "confirm with --format tsv; it is safe")
    for form in ("json", "tsv"):
        load(c, packed, "--format", form).fails("gzip -dc")
    load(c, packed, "--format", "bytes").ok()


def test_a_doubtful_line_is_refused_unless_a_format_confirms_it(t: Test) -> None:
    c = t.cluster(1)
    c.cli("topic", "create", "a").ok()
    rows, values = b"k\tv\r\n" * 20, b"v\n" * 20
    for good, bad, cause in (
            (rows, b'ann\t"Main St 1\n12345 Town"\n', "quotes"), (rows, b'"a"\t1\n', "quotes"),
            (rows, b'ann\t1\t"a 27"" screen"\n', "quotes"), (rows, b"M\xfcller\t1\n", "UTF-8"),
            (rows, b"Total: 20\n", "no tab"), (rows, b"a \t1\n", "space"),
            (rows, b"a\t1\t\n", "column is empty"), (rows, b"\ta\t1\n", "column is empty"),
            (rows, b"a\t\0\n", "NUL"), (rows, b"4\tPUT\tann\tpaid\n", "replog read"),
            (rows, b"0\t4\tPUT\tann\tpaid\n", "topic consume"), (values, b"a\t1\n", "title"),
            (values, b'{"op": "PUT", "key": "a", "value": "1"}\n', "--format json"),
            (values, b'{"op":"DELETE","key":"a"}\n', "--format json"),
            (values, b'{"Key":"a","Value":"1"}\n', "--format json"),
            (rows, "a\xa0\t1\n".encode(), "no-break"), (rows, "\u3000a\t1\n".encode(), "space"),
            (b"", b"id\tname\n" + rows, "titles"), (b"", b"email\tplan\n" + rows, "titles"),
            (b"", b"sku\tprice\n" + rows, "titles"), (b"", b"User ID\tx\tcreated_at\n", "titles"),
            (b"", b"k1\t\nk2\tv\n", "its value is empty"),
            (b"", b"ann, paid\n", "CSV"), (b"", b"Key\tValue\n" + rows, "titles"),
            (b"", b"Stock\n\n" + rows, "--skip 2 omits"), (b"", b"Stock\nc;1\n", "CSV"),
            (b"", b"Stock\t\r\n\tPrice\r\n\t\r\n" + rows, "--skip 3 omits")):
        n = good.count(b"\n")
        for command in (("append",), ("topic", "produce", "a")):
            result = c.cli(*command, "--file", "-", stdin=good + bad)
            equal(safe_skip(result.fails(f"line {n + 1}: ", cause, "--format").text), n, bad)
            equal(sum(r.get("records", 1) for r in result.json), n, f"the records before {bad!r}")
            c.cli(*command, "--file", "-", "--format", "bytes" if cause == "UTF-8" else "tsv",
                  stdin=good + bad).ok()
    equal(re.findall(r"--skip \d+", load(c, b"one\ntwo\nk\tv\n").fails("no tab").text),
          ["--skip 2", "--skip 0"], "the ways to omit and to keep a title")
    for data, wanted in ((b"name\tAnn\nid\tname\n", ["Ann", "name"]),
                         (b'a,b\t1,2\n\tc\nd\t\ne\t"So" it is\nf\t27"\t2\n',
                          ["1,2", "c", "", '"So" it is', '27"\t2']),
                         (b'{"a":1,"b":2}\n', ['{"a":1,"b":2}']),
                         (values + b"Hello, world\n", ["v"] * 20 + ["Hello, world"])):
        equal([r["value"] for r in appended(c, load(c, data))], wanted, "values without a doubt")


def test_blank_lines_are_records_only_as_bytes(t: Test) -> None:
    c = t.cluster(1)
    data, json_lines = b"a\t1\r\n\r\n\n \n\t\t\nb\t\n\n", b"\n" + encode(put("k")) + b" \t\r\n"
    for text, options, values in (
            (data, "", ["1", ""]), (data, "--format tsv --skip 3", [""]),
            (data, "--skip-blank", ["1", ""]), ("\ufeff\nv".encode(), "", ["v"]),
            (data, "--format bytes", ["1\r", "\r", "", " ", "\t", "", ""]),
            (data, "--format bytes --skip-blank", ["1\r", "\r", " ", "\t", ""]),
            (json_lines, "--format json", ["v"])):
        result = load(c, text, *options.split())
        equal(([r["value"] for r in appended(c, result)], result.text), (values, ""), options)
    equal(load(c, b"\n\n").ok().out, b"", "the appends of a blank file")
    equal(c.cli("append", "--skip-blank", "k", "v").rc, 2, "exit status without --file")


def test_skipped_blank_lines_count_in_messages_but_not_in_batches(t: Test) -> None:
    c = t.cluster(1)
    good, options = b"\n0\tv\n\n1\tv\n\n2\tv\n\n", ("--skip-blank", "--batch", 2)
    result = load(c, good + b"k" * 70000 + b"\tv\n", *options, "--whole-batches").fails("line 8: ")
    equal(safe_skip(result.text), 4, "the last line of the first batch")
    equal(len(load(c, good + b"3\tv\n", *options, "--skip", 4).ok().json), 1, "further batches")
    check_prefix(c, 4)


def test_a_skip_up_to_an_odd_line_divides_no_batch_unnoticed(t):
    c = t.cluster(1)
    data = b"".join(encode(put(key, ends_batch=key != "a")) + b"\n" for key in "abc")
    load(c, data, *JSON, "--skip", 2).fails("divides an atomic batch")
    equal([r["key"] for r in appended(c, load(c, data, *JSON, "--skip", 4))], ["c"], "the rest")
    load(c, data.replace(b"\n\n", b"\nmalformed\n", 1), *JSON, "--skip", 2).fails("may divide")
    lines = data.split(b"\n")
    lines[3] = b"malformed"
    load(c, b"\n".join(lines), *JSON, "--skip", 4).ok()


def test_a_json_line_goes_to_the_log_that_it_names(t: Test) -> None:
    c = t.cluster(1)
    for log in "ab":
        c.cli("log", "create", log).ok()
    lines = encode(put("1", log="a"), put("2", log="b"), put("3", log=None))
    for options in (["--log", "a"], []):
        equal(load(c, lines, *JSON, *options).ok().text, "", "warnings")
    load(c, encode(put("4", log=7)), *JSON, "--log", "a").fails('"log" must be')
    dump = encode(put("4", log="x", seq=1), put("5", log="x", seq=2), put("6", log="y", seq=3))
    load(c, dump, *JSON, "--log", "a").fails("line 3", "join the logs x and y")
    equal(["".join(r["key"] for r in c.read("--log", log)) for log in "ab"] + keys(c),
          ["13145", "22", "3"], "the keys of the logs")


def test_letter_case_does_not_change_the_meaning_of_json(t: Test) -> None:
    c = t.cluster(1)
    lines = encode({"Op": "DELETE", "key": "a", "value": "v", "Ends_Batch": False},
                   {"op": "delete", "KEY": "b", "ends_batch": True},
                   {"OP": "Put", "Key": "ignored", "key_b64": "Yw==", "Value": "v", "Seq": 1})
    equal(appended(c, load(c, lines, *JSON)),
          [{"op": "DELETE", "key": "a", "ends_batch": False},
           {"op": "DELETE", "key": "b", "ends_batch": True}, put("c", ends_batch=True)], "records")
    load(c, encode(put("k", Op="DELETE")), *JSON).fails("letter case")
    load(c, encode({"Op": "remove", "key": "k", "value": "v"}), *JSON).fails("DELETE")


def test_ignored_json_fields_are_checked_but_need_no_memory(t: Test) -> None:
    c = t.cluster(1)
    begin = b'{"key":"k","value":"v","other":'
    for rest in (b"[1,]}", b"[1}}", b'{"a" 1}}', b"{1:2}}", b"tru}", b"1x}", b"1,}", b"1} 2", b"",
                 b'"\xff"}', b'1,"key":"l"}', b"[" * 100000, b'1} "', rb'"\ud83d"}',
                 rb'"\ude00"}', rb'"\ud83d\u0041"}', rb'"\ud83d\\ude00"}', b'"\t"}'):
        load(c, begin + rest, *JSON).fails("INVALID_ARGUMENT", "line 1")
    process = start(c, "--json", *JSON, stdout=subprocess.PIPE)

    def peak_bytes_after(line: bytes) -> int:
        process.stdin.write(line)
        check(process.stdout.readline(), "an acknowledgement")
        with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
            return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) * 1024

    before = peak_bytes_after(begin + b' [ -1e3 ,true, null, {"op":"DELETE","key":[]} ] }\n')
    line = begin + b"[" + b"{}," * 2300000 + b"0]}\n"
    grown = peak_bytes_after(line) - before
    check(grown < 8 * len(line), f"a line of {len(line)} bytes needs {grown} bytes")
    process.communicate(timeout=LIMIT_S)
    equal(c.lines()[-2:], ["k\tv"] * 2, "records")


def test_help_after_a_key_writes_nothing(t):
    c = t.cluster(1)
    end = c.append("k", "precious")["last_seq"]
    for args in ("k --help", "k -h", "k --hel", "--ack all k --help", "k --help --ack all"):
        got = c.cli("append", *args.split())
        equal(got.rc, 2, args)
        check("nothing was appended" in got.text and "'--' before KEY" in got.text, got)
    equal(c.read("--from", end + 1), [], "new records")


def test_a_split_batch_causes_one_warning(t):
    c = t.cluster(1)
    for parts, warnings in (([b"a\t1\n"] * 3, 1), ([b"a\t1\n" * 2] * 2, 0), ([b"a\t1\n"], 0)):
        process = start(c, "--json", "--batch", "2", stdout=subprocess.PIPE)
        for part in parts:
            process.stdin.write(part)
            check(process.stdout.readline(), "an acknowledgement")
        errors = process.communicate(timeout=LIMIT_S)[1].decode()
        equal((process.returncode, errors.count("--whole-batches")), (0, warnings), errors)


def test_timer_divides_no_atomic_batch(t):
    c = t.cluster(1)
    timed, whole = start(c, *JSON, "--batch", "9"), start(c, "--batch", "2", "--whole-batches")
    timed.stdin.write(encode(put("0")))
    wait(lambda: len(keys(c)) == 1, 20, "the partial batch")
    timed.stdin.write(encode(put("x", ends_batch=False)))
    whole.stdin.write(b"1\tv\n2\tv\nx\tv\n")
    wait(lambda: len(keys(c)) >= 3, 20, "the whole batch")
    time.sleep(0.3)
    for process, skip in ((timed, 1), (whole, 2)):
        process.send_signal(signal.SIGINT)
        equal(safe_skip(failure(process)), skip, "--skip")
    check_prefix(c, 3)


def test_cluster_returns_after_the_timeout(t):
    c = t.cluster(1)
    process = start(c, "--timeout", str(int(2000 * SLOW)))
    send_first_line(c, process)
    with paused(c.nodes):
        process.stdin.write(b"".join(b"%d\tv\n" % i for i in range(1, 1000)))
        time.sleep(2 * SLOW + 1.5)
    check_prefix(c, safe_skip(failure(process)))


def test_interrupt_under_load(t):
    c = t.cluster(3)
    process = start(c)
    send_first_line(c, process)

    def feed():
        with contextlib.suppress(BrokenPipeError):
            for first in range(1, 200000, 100):
                process.stdin.write(b"".join(b"%d\tv\n" % (first + i) for i in range(100)))

    leader, feeder = c.leader(), threading.Thread(target=feed)
    feeder.start()
    wait(lambda: c.cli("get", "500").rc == 0, 20, "some lines")
    leader.kill()
    process.send_signal(signal.SIGINT)
    check_prefix(c, safe_skip(failure(process)))
    feeder.join()


def test_unknown_outcome(t):
    c = t.cluster(1)
    process = start(c, "--json", stdout=subprocess.PIPE)
    send_first_line(c, process)
    process.stdout.readline()
    with paused(c.nodes):
        # A pipe holds less than the incomplete line, so the others are sent when this returns.
        process.stdin.write(b"1\tv\n2\tv\n" + b"x" * (2 << 20))
        wait(lambda: process.terminate() or process.poll() is not None, 8, "the end")
    text = failure(process)
    check("unknown from line 2 to line 3" in text, text)


def test_closed_output(t):
    c = t.cluster(1)
    process = start(c, "--json", stdout=subprocess.PIPE)
    process.stdout.close()
    process.stdin.write(b"".join(b"%d\tv\n" % i for i in range(1000)))
    text = failure(process)
    check("standard output" in text, text)
    check_prefix(c, safe_skip(text))
    for args in ("append k v", "get --raw 0", "append --file -"):
        t.run("sh", "-c", '"$@" >/dev/full', "sh", t.replog, "-e", c.endpoints, *args.split(),
              stdin=b"line\n").fails("standard output")


def test_full_disk(t):
    disk = os.path.join(t.dir, "disk")
    small_disk(disk, 256)
    c = t.cluster(1, extra=["--segment-bytes", "1048576"], start=False)
    c[1].dir = os.path.join(disk, "n1")
    c.start()
    c.ready()
    ballast = fill(disk, 8)
    # A short line may fit where the long one before it did not. The lines must exceed the free
    # space plus the reserves of the log and the store, which the member may free at any moment.
    data = b"".join(b"%d\t%s\n" % (i, b"v" * (i % 2 * 100000)) for i in range(1400))
    skip = safe_skip(load(c, data, "--format=tsv", call_ms=1500).fails("RESOURCE_EXHAUSTED").text)
    os.remove(ballast)
    load(c, data, "--format=tsv", "--skip", skip, call_ms=30000).ok()
    check_prefix(c, 1400)
