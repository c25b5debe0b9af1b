"""Tests `replog work`, and `replog consumer` with shared consumers."""

import base64
import json
import os
import pty
import re
import signal
import subprocess
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

from command_line import Dev
from faulty_proxy import FaultyProxy
from harness import SLOW, Cluster, Result, Test, check, equal, sound, spawn, wait

T = 20 * SLOW
# Marks its start, and ends when the file `go` exists, or with SIGTERM.
WAITS = ("trap 'touch ended; exit 0' TERM; touch started$REPLOG_JOB_ATTEMPT; "
         "until [ -e go ]; do sleep 0.02; done")


def run(c: Cluster, line: str, *command: str) -> Result:
    """Runs a command without --json."""
    return c.test.run(c.replog, "-e", c.endpoints, *line.split(), *command, cwd=c.test.dir,
                      env={**os.environ, "REPLOG_JOB_KEY": "inherited"})


def start(t: Test, options: str = "", n_jobs: int = 1) -> Cluster:
    c = t.cluster(1)
    run(c, f"consumer create w --shared --from {c.read()[-1]['seq'] + 1} {options}").ok()
    for i in range(n_jobs):
        c.append(f"k{i}", f"v{i}")
    return c


def start_named(t: Test, options: str, *values: str) -> Cluster:
    """Does the same in the log q. The log `dead` exists, too."""
    c = t.cluster(1)
    for line in ("log create q", "log create dead", f"--log q consumer create w --shared {options}",
                 *(f"--log q append k {value}" for value in values)):
        run(c, line).ok()
    return c


def states(c: Cluster) -> list[tuple[str, int]]:
    return [(job["state"], job["attempts"]) for job in c.cli("consumer", "jobs", "w").ok().json]


def wait_for_file(t: Test, name: str) -> None:
    wait(Path(t.dir, name).exists, T, f"the file {name}")
    Path(t.dir, name).unlink()


def start_worker(c: Cluster, *options: str, script: str = WAITS, at: str = "") -> subprocess.Popen:
    """Starts a worker in a process group of its own, like a shell."""
    return spawn([c.replog, "-e", at or c.endpoints, "work", "w", *options, "--", "sh", "-c",
                  script], cwd=c.test.dir, stderr=subprocess.PIPE, start_new_session=True)


def test_the_command_gets_the_value_and_the_variables_of_each_job(t: Test) -> None:
    c = t.cluster(1)
    run(c, "log create q").ok()
    run(c, "--log q consumer create w --shared").ok()
    records = [(b"a b\n$(c)\xff", b"\0\xfe"), (b"", b""), (b"\0" * 65536, b"v"),
               (b"k" * 65536, b"x" * (1 << 20))]
    lines = [json.dumps({"key_b64": base64.b64encode(key).decode(),
                         "value_b64": base64.b64encode(value).decode()}) for key, value in records]
    c.cli("--log", "q", "append", "--file", "-", "--format", "json",
          stdin="\n".join([*lines, '{"op":"DELETE","key":"d"}']).encode()).ok()
    script = ('cat >in$REPLOG_JOB_SEQ; env -0 >env$REPLOG_JOB_SEQ; '
              'ls -l /proc/self/fd | grep socket; echo "$@"')
    got = run(c, "work w --log q --until-empty -- sh -c", script, "sh", "--help", "--", "*").ok()
    equal((got.out, got.err), (b"--help -- *\n" * 5, b""), "the output")
    times = {r["seq"]: r["time_us"] for r in c.cli("--log", "q", "read").ok().json}
    for seq, (key, value) in zip(times, [*records, (b"d", b"")], strict=True):
        sound(Path(t.dir, f"in{seq}").read_bytes() == value, f"the input of job {seq}")
        found = dict(re.findall(rb"REPLOG_JOB_(\w+)=([^\0]*)",
                                Path(t.dir, f"env{seq}").read_bytes()))
        check(int(found.pop(b"TOKEN")) > seq, "the token")
        equal(int(found.pop(b"OFFSET")), list(times).index(seq), "the offset")
        wanted = {b"KEY_B64": base64.b64encode(key)} if b"\0" in key else {b"KEY": key}
        equal(found, {b"SEQ": b"%d" % seq, b"OP": b"DELETE" if key == b"d" else b"PUT",
                      b"ID": b"%d-%d" % (seq, times[seq]), b"ATTEMPT": b"1", **wanted},
              "the variables")
    run(c, "--log q consumer seek w 1").ok()
    got = run(c, "--log q work w --until-empty -- true").ok()  # it reads no value
    equal((got.err, c.cli("--log", "q", "consumer", "list").ok().json[0]["lag"]), (b"", 0), "true")


def test_failing_jobs_are_parked_listed_retried_and_skipped(t: Test) -> None:
    c = start(t, "--ordered --attempts 1 --lease-ms 2m", 3)
    run(c, "consumer create plain").ok()
    first, second, _ = (r["seq"] for r in c.read("--prefix", "k"))
    check(re.fullmatch(r"plain\tat seq 1\t\d+ seqs behind\n"
                       r"w\tat seq \d+\tholds the log\t\d+ seqs behind\tshared, ordered, lease 2m, "
                       r"1 attempt\t3 waiting, 0 open, 0 parked, oldest \d+m?s\n",
                       (got := run(c, "consumer list").ok()).out.decode()), got)
    run(c, "work w -- ./missing").fails("cannot run ./missing: No such file")
    equal(states(c)[0], ("pending", 0), "the job of a command that cannot be started")
    got = run(c, "work w --until-empty -- sh -c", "case $(cat) in v0) exit 3;; v1) kill $$; esac")
    equal(got.ok().text.splitlines(),
          [f"replog: warning: job {first}, attempt 1: the command failed with exit status 3",
           f"replog: warning: job {second}, attempt 1: the command was ended by signal 15",
           "replog: warning: consumer w has 2 parked jobs: see 'replog consumer jobs w'"],
          "the messages")
    plain, shared = c.cli("consumer", "list").ok().json
    check(shared.pop("id") > 0, "a queue has an id")
    equal({name: shared[name] for name in shared.keys() - plain.keys()},
          dict(shared=True, ordered=True, lease_ms=120000, attempts=1, waiting=0,
               open=0, parked=2, oldest_ms=0), "the further fields")
    check(re.match(rf"{first}\tparked\t1 attempt\t20.*Z\n{second}\t",
                   (got := run(c, "consumer jobs w").ok()).out.decode()), got)
    equal(c.cli("consumer", "skip", "w", first).ok().json, [{"name": "w", "skipped": first}],
          "skip")
    run(c, f"consumer skip w {first}").fails("NOT_FOUND")
    equal(run(c, "consumer retry w").ok().out, b"retried 1 job\n", "retry")
    run(c, f"consumer retry w {second}").fails("not parked")
    equal(run(c, "work w --until-empty -- cat").ok().out, b"v1", "the retried job")
    equal(run(c, "consumer create w --shared").ok().err, b"", "the same consumer")
    run(c, "consumer create w --shared --attempts 2").fails("ALREADY_EXISTS")
    run(c, "work plain -- true").fails("FAILED_PRECONDITION", "shared")
    run(c, "work none -- true").fails("FAILED_PRECONDITION", "none")


def test_the_first_signal_lets_the_command_finish_and_the_second_ends_it(t: Test) -> None:
    c = start(t, "--attempts 1", 2)
    worker = start_worker(c)
    wait_for_file(t, "started1")
    worker.send_signal(signal.SIGINT)
    worker.send_signal(signal.SIGTERM)
    wait_for_file(t, "ended")
    equal(worker.wait(T), 1, "the status after two signals")
    check(b"was interrupted" in worker.stderr.read(), "the message")
    worker = start_worker(c)
    wait_for_file(t, "started1")
    c.append("last", "")
    os.killpg(worker.pid, signal.SIGINT)  # as Ctrl-C does
    equal(states(c)[:2], [("parked", 1), ("leased", 1)], "the jobs while it stops")
    Path(t.dir, "go").touch()
    equal((worker.wait(T), worker.stderr.read()), (0, b""), "the end after one signal")
    worker = start_worker(c)
    wait_for_file(t, "started1")
    wait(lambda: states(c) == [("parked", 1)], T, "the end of the last job")
    worker.terminate()
    equal(worker.wait(T), 0, "the status of an idle worker")
    check(not Path(t.dir, "ended").exists(), "no further command got SIGTERM")


def test_a_shutdown_costs_no_attempt_unless_the_command_fails_by_itself(t: Test) -> None:
    c = start(t)
    for script, status, attempts in (("kill -INT $PPID; kill $PPID; exec sleep 300", 1, 0),
                                     ("kill $PPID $$", 0, 0), ("kill $PPID; exit 143", 0, 0),
                                     ("kill $PPID; exit 3", 0, 1)):
        got = run(c, "work w -- sh -c", script)
        equal((got.rc, states(c)), (status, [("pending", attempts)]), script)


def test_until_empty_waits_for_a_resume_and_for_dead_letters_with_their_reasons(t: Test) -> None:
    c = start_named(t, "--attempts 1 --dead-letter dead", "status", "signal")
    run(c, "--log q consumer pause w").ok()
    worker = start_worker(c, "--log", "q", "--until-empty",
                          script="[ $(cat) = signal ] && kill -9 $$; exit 3")
    equal(worker.stderr.readline(), b"replog: warning: consumer w is paused: waiting for "
          b"'replog --log q consumer resume w'\n", "the warning")
    run(c, "--log q consumer resume w").ok()
    equal((worker.wait(T), len(worker.stderr.readlines())), (0, 2), "the status and the warnings")
    equal([h["value"] for r in c.cli("--log", "dead", "read").ok().json for h in r["headers"]
           if h["name"] == "replog-dead-reason"],
          ["the command failed with exit status 3", "the command was ended by signal 9"], "reasons")


def test_until_empty_ends_if_parked_jobs_cannot_move(t: Test) -> None:
    c = start_named(t, "--attempts 1 --dead-letter dead", "v")
    run(c, "log delete dead").ok()
    got = run(c, "--log q work w --until-empty -- false").ok()
    check("has 1 parked job" in got.text, got)


def test_the_time_limit_ends_a_command_and_frees_its_worker(t: Test) -> None:
    c = start_named(t, "--attempts 1 --time-limit 2s", "hangs", "good")
    got = run(c, "--log q work w --until-empty -- sh -c",
              "trap 'exit 0' TERM; grep good || sleep 300").ok()
    check("has 1 parked job" in got.text, got)
    check(got.out == b"good\n" and "time limit, so the command was ended" in got.text, got)


def test_a_command_that_succeeds_counts_after_its_lease_has_passed(t: Test) -> None:
    c = start(t, "--attempts 1 --lease-ms 300ms")
    worker = start_worker(c, "--until-empty", script="kill -STOP $PPID; touch started")
    wait_for_file(t, "started")
    wait(lambda: states(c) == [("parked", 1)], T, "the end of the lease")
    worker.send_signal(signal.SIGCONT)
    equal((worker.wait(T), worker.stderr.read(), states(c)), (0, b"", []), "the end")


def test_a_worker_on_a_terminal_reports_why_it_waits(t: Test) -> None:
    c = start_named(t, "--ordered --attempts 1", "bad", "later")
    master, terminal = pty.openpty()
    worker = spawn([c.replog, "-e", c.endpoints, "--log", "q", "work", "w", "--until-empty", "--",
                    "sh", "-c", f"[ $(cat) != bad ] || exit 1; {WAITS}"], cwd=t.dir,
                   stderr=terminal)
    os.close(terminal)
    with open(master) as lines:
        check("exit status 1" in lines.readline(), "the failure")
        equal(lines.readline(), "replog: warning: consumer w has 1 parked job, and later jobs of "
              "the same key wait for a retry or a skip: see 'replog --log q consumer jobs w'\n",
              "the warning")
        run(c, "--log q append other v").ok()
        wait_for_file(t, "started1")
        worker.send_signal(signal.SIGINT)
        check("another Ctrl-C" in lines.readline(), "the reply to Ctrl-C")
        Path(t.dir, "go").touch()
        equal(worker.wait(T), 0, "the exit status")


def test_the_page_of_a_local_cluster_has_the_names_of_consumers(t: Test) -> None:
    with Dev(t, "--nodes", "1") as dev:
        endpoint = dev.read_line().split("endpoints=")[1].strip()
        for line in ("log create q", "--log q consumer create w --shared"):
            t.run(t.replog, "-e", endpoint, *line.split()).ok()
        url = f"http://127.0.0.1:{int(endpoint.split(':')[1]) + 50}/status.json"

        def names() -> list[tuple[str, str]]:
            with build_opener(ProxyHandler({})).open(url, timeout=T) as reply:
                shared = json.load(reply).get("jobs", {}).get("consumers", [])
            return [(consumer.get("log"), consumer.get("name")) for consumer in shared]

        wait(names, T, "the consumer on the page")
        equal(names(), [("q", "w")], "the names")


def test_the_command_is_ended_with_its_lease_or_its_worker(t: Test) -> None:
    c = start(t, "--lease-ms 2s", 2)
    worker = start_worker(c)
    wait_for_file(t, "started1")
    c.cli("consumer", "skip", "w", c.read("--prefix", "k")[0]["seq"]).ok()
    wait_for_file(t, "ended")
    wait_for_file(t, "started1")
    worker.kill()
    wait_for_file(t, "ended")
    check(b"the lease was lost" in worker.communicate(timeout=T)[1], "the message")


def test_the_children_of_a_command_end_with_its_lease(t: Test) -> None:
    c = start(t, "--lease-ms 2s")
    worker = spawn([t.replog, "-e", c.endpoints, "work", "w", "--until-empty", "--", "sh", "-c",
                    "(trap '' TERM; touch started; exec sleep 300) & wait"], cwd=t.dir,
                   stdout=subprocess.PIPE)
    wait_for_file(t, "started")
    c.cli("consumer", "skip", "w", c.read("--prefix", "k")[0]["seq"]).ok()
    equal(worker.communicate(timeout=T)[0], b"", "the output, which ends with its last writer")


def test_a_closed_output_ends_the_worker_instead_of_parking_all_jobs(t: Test) -> None:
    c = start(t, "--attempts 2", 3)
    reader, writer = os.pipe()
    os.close(reader)
    worker = spawn([t.replog, "-e", c.endpoints, "work", "w", "--", "cat"], stdout=writer)
    equal((worker.wait(T), states(c)), (1, [("pending", 1)]), "the exit status and the jobs")


def test_a_lost_reply_is_no_failure_and_a_malformed_one_is(t: Test) -> None:
    c = start(t, "--attempts 1")
    proxy = FaultyProxy(c[1])
    worker = start_worker(c, "--until-empty", at=proxy.address)
    wait_for_file(t, "started1")
    proxy.plan({"method": "Work", "after": 1, "http": 502})
    Path(t.dir, "go").touch()
    equal((worker.wait(T), worker.stderr.read(), states(c)), (0, b"", []), "a repeated end")
    c.append("bad", "")
    run(c, "work w --until-empty -- false").ok()
    seq = c.read("--prefix", "bad")[0]["seq"]
    for verb, method in (("retry", "RetryJobs"), ("skip", "SkipJob")):
        equal(proxy.plan({"method": method, "after": 1, "http": 502}), 0, "unused faults")
        c.cli("consumer", verb, "w", seq, at=proxy.address).ok()
    equal(proxy.plan(), 0, "unused faults")
    proxy.plan({"method": "Work", "grpc": 0, "reply": "0a0101"})
    c.cli("work", "w", "--", "true", at=proxy.address).fails("malformed reply")


def test_wrong_usage_is_refused_before_a_connection(t: Test) -> None:
    for line, text in (("work w", "NAME -- COMMAND"), ("work w true", "NAME -- COMMAND"),
                       ("work w --", "NAME -- COMMAND"), ("work -- true", "NAME -- COMMAND"),
                       ("work a,b -- true", "invalid name"),
                       ("consumer create w --ordered", "need --shared"),
                       ("consumer create w --shared --hold-limit 1G", "omit --hold-limit"),
                       ("consumer create w --shared --lease-ms 13h", "--lease-ms needs"),
                       ("consumer create w --shared --attempts 0", "--attempts needs"),
                       ("consumer list --shared", "no such option"),
                       ("consumer retry", "1 or 2 arguments"), ("consumer skip w", "2 arguments"),
                       ("consumer retry w 0", "SEQ needs")):
        got = t.run(t.replog, "-e", "127.0.0.1:1", *line.split())
        check(got.rc == 2 and text in got.text, got)


def test_only_a_worker_for_scripts_gives_up_in_an_outage(t: Test) -> None:
    c = start(t)
    c[1].stop()
    run(c, "--timeout 100 work w --until-empty -- true").fails("UNAVAILABLE")
    worker = spawn([c.replog, "-e", c.endpoints, "--timeout", "1s", "work", "w", "--", "touch",
                    "done"], cwd=t.dir, stderr=subprocess.PIPE)
    check(b"waiting for the cluster" in worker.stderr.readline(), "the warning")
    c[1].start()
    wait_for_file(t, "done")
    wait(lambda: not states(c), T, "the end of the job")
    worker.terminate()
    equal(worker.wait(T), 0, "the exit status")
