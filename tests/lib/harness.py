"""Runs real replogd processes for tests: clusters on loopback, the command line, waiting with
deadlines.

Every test runs in its own process (see tests/conftest.py). When that process ends, the kernel kills
its nodes, so nothing outlives a test.
"""

import contextlib
import ctypes
import glob
import importlib.metadata
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import threading
import time

import verdict

SLOW = float(os.environ.get("REPLOG_TEST_SLOW", "1"))  # sanitizers need more time
THREADS = os.environ.get("REPLOG_TEST_THREADS")  # of each member; None: according to the cores
# Multiplies all time limits, because the machine may be busy. This costs time only if a test fails.
PATIENCE = 4
# Otherwise grpcio makes the fork in `spawn` wait for the calls of all other threads.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
# In Debian 13 it also waits for a poller that never ends; see client/python/replog/_fork.py.
if any(d.version.startswith("1.51.") for d in importlib.metadata.distributions(name="grpcio")):
    os.environ.setdefault("GRPC_EXPERIMENTS", "-posix_event_engine_enable_polling")


class Failure(Exception):
    """A check has failed. `rule` is its kind in verdict.py; None: its text decides."""

    def __init__(self, text, rule=None):
        super().__init__(text)
        self.rule = rule


class Loss(Failure):
    """A guarantee was broken: acknowledged data are missing, duplicated, changed or from another
    cluster, or a log or store is inconsistent. Tests with deliberate bugs must end with this
    exception."""

    def __init__(self, text):
        super().__init__(text, verdict.WRONG)


class Skip(Exception):
    """The machine cannot run this test. The text has the reason."""


def check(condition, text, rule=None):
    if not condition:
        raise Failure(text, rule)


def sound(condition, text):
    """Checks a condition on records. Unlike after `check`, the test is never repeated."""
    if not condition:
        raise Loss(text)


def equal(got, wanted, what):
    if got != wanted:
        raise Failure(f"{what}: got {shorten(got)}, wanted {shorten(wanted)}",
                      None if verdict.TIMED_VALUE.search(str(what)) else verdict.WRONG)


def shorten(value):
    text = repr(value)
    return text if len(text) < 400 else f"{text[:200]} ... {text[-150:]}"


def wait(condition, timeout, what, interval=0.03, error=Failure):
    """Calls condition() until it returns a true value, and returns that. Fails after `timeout`
    seconds. Errors while a node does not answer yet count as false. A wait for records has Loss
    as its `error`."""
    limit = timeout * SLOW * PATIENCE
    deadline = time.monotonic() + limit
    while True:
        try:
            value, why = condition(), ""
        except (TypeError, OSError) as e:
            value, why = None, f" ({type(e).__name__}: {e})"
        if value:
            return value
        if time.monotonic() > deadline:
            raise error(f"not within {limit:.0f} s: {what}{why}")
        time.sleep(interval)


def becomes(get, wanted, timeout, what):
    """Like equal(), for a figure that a member shows after a delay. get() returns it."""
    try:
        wait(lambda: get() == wanted, timeout, what)
    except Failure:
        equal(get(), wanted, what)


_libc = ctypes.CDLL(None, use_errno=True)


def die_with_parent():
    _libc.prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG


def put_back(saved, directory):
    """Makes the files of a member's directory what they were. VOTE keeps its inode, because replogd
    refuses a copy of it."""
    for root, _, names in os.walk(directory):
        for name in names:
            if name != "VOTE":
                os.unlink(os.path.join(root, name))
    shutil.copytree(saved, directory, dirs_exist_ok=True)


CRASHES = [-number for number in verdict.CRASH_SIGNALS]
SETPRIV = shutil.which("setpriv")
CHILD_VARIABLES = {}  # spawn adds them to the environment
_children = set()  # that run, or have crashed


def spawn(argv, **kwargs):
    """Starts a child process that the kernel kills when this process ends."""
    _children.difference_update([p for p in list(_children)
                                 if p.returncode not in (None, *CRASHES)])
    # With preexec_fn, Python code runs after fork(), and can wait for ever for a lock of another
    # thread. But a preloaded library in `env` is not meant for setpriv.
    has_own_env = kwargs.get("env") is not None
    if CHILD_VARIABLES:
        kwargs["env"] = {**os.environ, **CHILD_VARIABLES} if not has_own_env else {
            **CHILD_VARIABLES, **kwargs["env"]}
    if not has_own_env and SETPRIV and shutil.which(argv[0]):
        process = subprocess.Popen([SETPRIV, "--pdeathsig", "KILL", *argv], **kwargs)
        process.args = argv
    else:
        process = subprocess.Popen(argv, preexec_fn=die_with_parent, **kwargs)
    _children.add(process)
    return process


@contextlib.contextmanager
def paused(nodes):
    for node in nodes:
        node.pause()
    try:
        yield
    finally:
        for node in nodes:
            node.resume()


_ports_held = []
_port_dice = random.Random()  # apart, so that a busy port does not change the choices of a test


def seed_choices(seed):
    random.seed(seed)
    _port_dice.seed(seed)


def hold_ports(name, ports):
    """Returns true if nothing listens on the ports and no other test holds `name`. An abstract
    socket then holds the name until this process ends."""
    held = socket.socket(socket.AF_UNIX)
    try:
        held.bind(f"\0replog-test-{name}")
        for port in ports:
            with contextlib.closing(socket.socket()) as s:
                s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                s.bind(("127.0.0.1", port))
    except OSError:
        held.close()
        return False
    _ports_held.append(held)
    return True


def free_port():
    """Returns a free port of 127.0.0.1 in 9000..9999. It is reserved until the process of this test
    ends, even while its node is down."""
    for _ in range(4000):
        port = _port_dice.randrange(9000, 10000)
        if hold_ports(f"port-{port}", [port]):
            return port
    raise Failure("no free port in 9000..9999")


def free_hundred():
    """Returns the first of 100 ports of 127.0.0.1 in 8000..8999, for a `replog dev` of three
    nodes and their HTTP ports. They are reserved like those of free_port."""
    for base in _port_dice.sample(range(8000, 9000, 100), 10):
        if hold_ports(f"hundred-{base}", [base + i for i in (1, 2, 3, 51, 52, 53)]):
            return base
    raise Failure("no free hundred of ports in 8000..8999")


class Result:
    """The result of a command: status, output, and its JSON lines."""

    def __init__(self, argv, rc, out, err, seconds):
        self.argv, self.rc, self.out, self.err, self.seconds = argv, rc, out, err, seconds

    @property
    def json(self):
        return [json.loads(line) for line in self.out.splitlines()]

    @property
    def text(self):
        return self.err.decode(errors="replace")

    def __str__(self):
        err = f"\n{self.text[:8000]}" if "Sanitizer: " in self.text else repr(self.err[-600:])
        return (f"{' '.join(map(str, self.argv))[:300]} -> {self.rc}\n"
                f"stdout: {self.out[-400:]!r}\nstderr: {err}")

    def ok(self):
        if self.rc != 0:
            rule = verdict.rule_of_error(self.text)
            if rule == verdict.OTHER and "verify" in self.argv and self.out:  # it has findings
                rule = verdict.WRONG
            raise Failure(f"status 0 wanted: {self}", rule)
        return self

    def fails(self, *words):
        """Checks that the command ended with status 1, and that stderr contains all words."""
        check(self.rc == 1, f"status 1 wanted: {self}", None if self.rc else verdict.WRONG)
        for word in words:
            check(re.search(word, self.text), f"stderr should say {word!r}: {self}")
        return self


def last_values(words: list, replaced: tuple = ()) -> list:
    """Omits each option that a later word, or one of `replaced`, gives again. So a
    test can replace an option, although the programs refuse a second value."""
    names = [str(word).partition("=")[0] for word in (*words, *replaced)]
    omitted = set()
    for i, word in enumerate(map(str, words)):
        if word.startswith("-") and names[i] in names[i + 1:]:
            has_next = "=" not in word and i + 1 < len(words) and names[i + 1][:1] != "-"
            omitted |= {i, i + has_next}
    return [word for i, word in enumerate(words) if i not in omitted]


class Node:
    """A replogd process, with its directory and log file."""

    def __init__(self, test, node_id, directory, port):
        self.test, self.id, self.dir, self.port = test, node_id, directory, port
        self.host = "127.0.0.1"
        self.listen = None  # None: the address itself
        self.http_host, self.http_port = "127.0.0.1", None
        self.extra = []
        self.members = None
        self.program = None  # None: the replogd of this build
        self.process = None
        self.awaited = None  # the last process whose end the test has waited for
        self.began_at = 0  # start of the current run in its log
        self.log_path = os.path.join(test.dir, f"{os.path.basename(directory)}-{port}.log")

    @property
    def address(self):
        return f"{self.host}:{self.port}"

    def argv(self):
        argv = [self.program or self.test.replogd, "--id", str(self.id),
                "--listen", self.listen or self.address,
                "--cluster", self.members, "--dir", self.dir]
        if self.http_port:
            argv += ["--http", f"{self.http_host}:{self.http_port}"]
        if THREADS and not self.program:
            argv += ["--threads", THREADS]
        return last_values(argv + self.extra)

    def start(self):
        check(not self.alive(), f"node {self.id} is running already")
        self.check_not_crashed()
        self.began_at = os.path.getsize(self.log_path) if os.path.exists(self.log_path) else 0
        with open(self.log_path, "ab") as log:
            self.process = spawn(self.argv(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        _children.discard(self.process)  # check_not_crashed covers it
        return self

    def alive(self):
        return self.process is not None and self.process.poll() is None

    @property
    def pid(self):
        return self.process.pid

    def signal(self, number):
        os.kill(self.pid, number)

    def kill(self):
        if self.alive():
            self.signal(signal.SIGKILL)
        status = self.wait_end()
        check(status == -signal.SIGKILL or self.test.nodes_may_end,
              f"node {self.id} had ended by itself, with {status}: {self.log()[-400:]}",
              verdict.CRASH)

    def check_not_crashed(self):
        """Checks that the process was not ended by a signal such as SIGSEGV."""
        status = self.process.returncode if self.process else None
        check(status not in CRASHES, f"node {self.id} was ended by signal {-(status or 0)}: "
              f"{self.log()[-400:] if status in CRASHES else ''}")

    def stop(self, timeout=20):
        """Sends SIGTERM, and returns the exit status."""
        self.signal(signal.SIGTERM)
        return self.wait_end(timeout)

    def wait_end(self, timeout=20):
        self.awaited = self.process
        try:
            return self.process.wait(timeout * SLOW * PATIENCE)
        except subprocess.TimeoutExpired:
            raise Failure(f"node {self.id} did not end in time: {self.log()[-300:]}") from None

    def pause(self):
        """Pauses the process, and waits until all threads have stopped. The signal alone does not
        wait."""
        self.signal(signal.SIGSTOP)
        end = time.monotonic() + 2
        while time.monotonic() < end and not self.stands_still():
            time.sleep(0.001)

    def stands_still(self):
        for stat in glob.glob(f"/proc/{self.process.pid}/task/*/stat"):
            with contextlib.suppress(OSError):
                with open(stat) as f:
                    if f.read().rpartition(")")[2].split()[0] not in "TtZX":
                        return False
        return True

    def resume(self):
        self.signal(signal.SIGCONT)

    def log(self):
        with open(self.log_path, "rb") as f:
            return f.read().decode(errors="replace")

    def said_last(self):
        """Returns the last lines of its log since its last start. If there are none, the node
        has not started yet, and does not handle SIGTERM."""
        with open(self.log_path, "rb") as f:
            data = f.read()
        # a test may empty the log
        since = data[self.began_at:] if self.began_at <= len(data) else data
        return [line for line in since.decode(errors="replace").splitlines() if line.strip()][-6:]

    def last_word(self):
        """Returns its last error, or else its last line. Other threads may log something after that
        error."""
        lines = self.said_last() or [""]
        return next((line for line in reversed(lines) if " ERROR " in line), lines[-1])

    def memory_kib(self, what="VmRSS"):
        with open(f"/proc/{self.pid}/status") as f:
            return int(re.search(rf"{what}:\s+(\d+) kB", f.read()).group(1))


class Cluster:
    def __init__(self, test, nodes):
        self.test, self.nodes, self.created = test, nodes, False
        self.replog = test.replog  # the command line that `cli` and an Appender run
        self.cli_options = []  # for each command of `replog`, such as its certificate
        self.set_members()

    def set_members(self):
        members = ",".join(f"{n.id}={n.address}" for n in self.nodes)
        for node in self.nodes:
            node.members = members

    def __getitem__(self, node_id):
        return next(n for n in self.nodes if n.id == node_id)

    @property
    def endpoints(self):
        return ",".join(n.address for n in self.nodes)

    def others(self, node):
        return [n for n in self.nodes if n is not node]

    def start(self):
        for node in self.nodes:
            node.start()
        if not self.created:
            self.create()
        return self

    def create(self):
        """Runs `replog init`, as an operator does once."""
        self.cli("init", call_ms=30000, timeout=40).ok()
        self.created = True

    def stop(self):
        for node in self.nodes:
            if node.alive():
                node.signal(signal.SIGTERM)
        for node in self.nodes:
            if node.process:
                equal(node.wait_end(), 0, f"exit status of node {node.id} after SIGTERM")

    def cli(self, *args, timeout=30, at=None, stdin=None, call_ms=None):
        """Runs replog --json -e ENDPOINTS ARGS. `at` is one node, or endpoints, instead of all."""
        endpoints = at.address if isinstance(at, Node) else at or self.endpoints
        head = ["-e", endpoints, "--json", *self.cli_options]
        if call_ms:
            head += ["--timeout", str(int(call_ms * SLOW))]
        head = last_values(head, replaced=args)
        return self.test.run(self.replog, *head, *args, timeout=timeout, stdin=stdin)

    # -- state

    def members(self, at=None):
        return self.cli("member", "list", at=at).ok().json[0]

    def status(self, at=None, call_ms=5000):
        result = self.cli("status", at=at, call_ms=call_ms)
        if result.rc != 0 or not result.out.strip():
            return None
        return result.json[0]

    def leader(self, timeout=15, among=None):
        """Waits until a leader accepts appends according to a running node, and returns it."""
        among = among or [n for n in self.nodes if n.alive()] or self.nodes
        endpoints = ",".join(n.address for n in among)

        def find():
            check(any(n.alive() for n in among),
                  f"every node has ended; node {among[0].id}: {among[0].log()[-500:]}")
            ids = [n.id for n in among]
            for at in (endpoints, *among):  # ask each node, because one may not know
                status = self.status(at=at)
                if status and status["leader"] in ids:
                    return self[status["leader"]]
            return None

        return wait(find, timeout, "a leader among " + endpoints)

    def ready(self, timeout=20):
        """Waits until an append is acknowledged, and returns the leader. Creates the cluster if
        nobody has done so yet."""
        if not self.created:
            self.create()
        self.leader(timeout)
        self.append("", "ready", call_ms=timeout * 1000)
        return self.leader(timeout)

    def member(self, node_id, status=None):
        status = status or self.status()
        if not status:
            return None
        return next((m for m in status["members"] if m["id"] == node_id), None)

    def wait_equal(self, timeout=20, without=()):
        """Waits until all members are online, have the whole log and the same hash chain.
        Returns the status. Ignores the nodes in `without`."""
        asked = [n for n in self.nodes if n not in without]
        endpoints, ids = ",".join(n.address for n in asked), {n.id for n in asked}

        def same():
            status = self.status(at=endpoints)
            if not status or not status["leader"]:
                return None
            members = [m for m in status["members"] if m["id"] in ids]
            last = status["last_seq"]
            good = (len(members) == len(ids) and all(m["online"] for m in members)
                    # a member in `without` holds back the seq at which chains are compared
                    and all(m["match_seq"] == last == m["commit_seq"]
                            and (without or m["chain_seq"] == last) for m in members)
                    and len({m["chain"] for m in members}) == 1)
            return status if good else None

        try:
            return wait(same, timeout, "all members alike")
        except Failure as e:
            status = self.status()
            chains = {(m["chain_seq"], m["chain"]) for m in (status or {}).get("members", ())
                      if m["id"] in ids and m["online"] and m.get("chain_seq")}
            rule = verdict.WRONG if len(chains) > len(dict(chains)) else None
            raise Failure(f"{e}: {json.dumps(status)}", rule) from None

    # -- the log

    def append(self, key, value, ack=None, at=None, call_ms=None):
        args = ["append"] + (["--ack", ack] if ack else []) + [key, value]
        return self.cli(*args, at=at, call_ms=call_ms).ok().json[0]

    def append_lines(self, lines, batch=1, timeout=60, **kwargs):
        data = "".join(line + "\n" for line in lines).encode()
        literal = ("--format", "tsv") * (self.replog == self.test.replog)  # old ones may lack it
        result = self.cli("append", "--file", "-", "--batch", str(batch), "--whole-batches",
                          *literal, stdin=data, timeout=timeout, **kwargs)
        return result.ok().json

    def read(self, *args, at=None, local=False, timeout=60):
        args = ["read", *args] + (["--node"] if local else [])
        return self.cli(*args, at=at, timeout=timeout).ok().json

    def lines(self, first=1, **kwargs):
        """Returns the records in the format of append_lines."""
        return [as_line(r) for r in self.read("--from", str(first), **kwargs)]


def as_line(record):
    return f"{record['key']}\t{record['value']}" if record["key"] else record["value"]


class Appender:
    """A `replog append --file -` that gets lines until it is stopped, and counts
    acknowledgements."""

    def __init__(self, cluster, batch=10, prefix="a", pause_s=0.002, call_ms=30000, keyed=True,
                 whole_batches=True):
        self.cluster, self.batch, self.prefix, self.pause_s = cluster, batch, prefix, pause_s
        self.keyed = keyed
        self.sent, self.told = [], False
        self.out_path = os.path.join(cluster.test.dir, f"append-{prefix}.out")
        self.err_path = os.path.join(cluster.test.dir, f"append-{prefix}.err")
        options = last_values(cluster.cli_options, replaced=("--timeout",))
        argv = [cluster.replog, "-e", cluster.endpoints, "--json", *options,
                "--timeout", str(int(call_ms * SLOW)), "append", "--file", "-", "--batch",
                str(batch), *["--whole-batches"] * whole_batches]
        self.process = spawn(argv, stdin=subprocess.PIPE, stdout=open(self.out_path, "wb"),
                             stderr=open(self.err_path, "wb"))

    def feed(self, seconds):
        """Sends whole batches for some seconds, or until the command ends. Flow control may
        block it."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.feed_batches(1)
            time.sleep(self.pause_s)

    @contextlib.contextmanager
    def feeding(self):
        """Appends on another thread during the `with` block."""
        thread = threading.Thread(target=self.feed_until_told)
        thread.start()
        try:
            yield
        finally:
            self.told = True
            thread.join()

    def feed_until_told(self):
        """Sends batches until `told` is set. For a thread."""
        while not self.told:
            self.feed_batches(1)
            time.sleep(self.pause_s)

    def feed_batches(self, count):
        for _ in range(count):
            n = len(self.sent)
            lines = [f"{self.prefix}{n + i}\tv{n + i}" if self.keyed else f"{self.prefix}{n + i}"
                     for i in range(self.batch)]
            try:
                self.process.stdin.write("".join(line + "\n" for line in lines).encode())
                self.process.stdin.flush()
            except BrokenPipeError:
                raise Failure(f"append ended early: {self.errors()}") from None
            self.sent += lines

    def acknowledged(self):
        with open(self.out_path, "rb") as f:
            data = f.read()
        return [json.loads(line) for line in data[:data.rfind(b"\n") + 1].splitlines()]

    def errors(self):
        with open(self.err_path, "rb") as f:
            return f.read().decode(errors="replace")[-600:]

    def finish(self, timeout=60):
        """Closes the input, and waits. Every batch must have been acknowledged."""
        self.process.stdin.close()
        try:
            rc = self.process.wait(timeout * SLOW * PATIENCE)
        except subprocess.TimeoutExpired:
            raise Failure(f"append did not end: {len(self.acknowledged())} acknowledged") from None
        equal(rc, 0, f"exit status of append ({self.errors()})")
        acks = self.acknowledged()
        equal(len(acks), len(self.sent) // self.batch, "acknowledged batches")
        return acks


def checkpoint_of(cluster, seq):
    """Waits for a checkpoint that covers `seq`. A single one may not: it does not wait for members
    that seem to be offline, for example because they were paused for a second."""
    def covers():
        got = cluster.cli("checkpoint", call_ms=60000, timeout=70).ok().json[0]
        return got if got["safe_seq"] >= seq else None

    return wait(covers, 20, f"a checkpoint that covers seq {seq}")


def check_once(cluster, appender, acks, first=1, **kwargs):
    """Checks that all lines of the appender are in the log exactly once, in order, and at the
    reported seqs."""
    records = [r for r in cluster.read("--from", str(first), **kwargs)
               if (r["key"] or r.get("value", "")).startswith(appender.prefix)]
    equal(len(records), len(appender.sent), "records in the log")
    equal([as_line(r) for r in records], appender.sent, "records in order")
    seqs = [r["seq"] for r in records]
    for i, ack in enumerate(acks):
        batch = seqs[i * appender.batch:(i + 1) * appender.batch]
        last = batch[-1] + (appender.batch > 1)  # includes the COMMIT of a batch
        equal((batch[0], last), (ack["first_seq"], ack["last_seq"]), f"place of batch {i}")


class Test:
    """The argument of each test function."""

    nodes_may_end = False  # true: the test itself checks how nodes end

    def __init__(self, bin_dir, directory):
        self.dir = directory
        self.data_dir = directory  # contains the directories of new nodes
        self.replogd = os.path.join(bin_dir, "replogd")
        self.replog = os.path.join(bin_dir, "replog")
        self.nodes = []
        self.tallies = []  # functions that return the current counts of faults as {name: number}

    def run(self, *argv, timeout=30, stdin=None, env=None, cwd=None):
        begin = time.monotonic()
        process = spawn([str(a) for a in argv], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                        stderr=subprocess.PIPE, env=env, cwd=cwd)
        try:
            out, err = process.communicate(stdin or b"", timeout * SLOW * PATIENCE)
        except subprocess.TimeoutExpired:
            process.kill()
            out, err = process.communicate()
            raise Failure(f"no end after {timeout * SLOW * PATIENCE:.0f} s: "
                          f"{Result(argv, None, out, err, 0)}") from None
        return Result(argv, process.returncode, out, err, time.monotonic() - begin)

    def node(self, node_id, name=None):
        directory = os.path.join(self.data_dir, name or f"n{node_id}")
        node = Node(self, node_id, directory, free_port())
        self.nodes.append(node)
        return node

    def cluster(self, size=3, extra=(), http=False, start=True, name="n", calm=False, tls=None):
        """Creates a cluster. With `calm`, a stall of one second causes no election. Use it for
        tests that talk to one leader, and do not retry like the client library. `tls` are the
        Certificates of members and of the command line; None: no encryption."""
        extra = [*extra, *(["--election-ms", "2500"] if calm else []),
                 *(tls.options("127.0.0.1") if tls else [])]
        nodes = [self.node(i + 1, f"{name}{i + 1}") for i in range(size)]
        for node in nodes:
            node.extra = list(extra)
            node.http_port = free_port() if http else None
        cluster = Cluster(self, nodes)
        cluster.cli_options = tls.options("client") if tls else []
        if start:
            cluster.start()
            cluster.ready()
        return cluster

    def verify(self, node, *args):
        return self.run(self.replog, "--json", "wal", "verify", node.dir, *args)

    def files(self, node):
        """Returns {relative path: size} for the regular files of a node's directory."""
        found = {}
        for root, _, names in os.walk(node.dir):
            for name in names:
                path = os.path.join(root, name)
                with contextlib.suppress(FileNotFoundError):  # the node may delete files meanwhile
                    found[os.path.relpath(path, node.dir)] = os.path.getsize(path)
        return found

    def copy(self, node, name):
        """Copies the directory of a stopped node, and returns the path."""
        target = os.path.join(self.dir, name)
        shutil.copytree(node.dir, target)
        return target

    def ended_nodes(self):
        """Returns the nodes that have stopped with an error, which the test has not expected."""
        return [node for node in self.nodes if not self.nodes_may_end
                and node.process not in (None, node.awaited) and (node.process.poll() or 0) > 0]

    def finish(self):
        """Ends all nodes, and fails if any process was ended by a signal such as SIGSEGV."""
        crashed = [f"{shorten(p.args)} was ended by signal {-p.returncode}"
                   for p in list(_children) if p.poll() in CRASHES]
        for node in self.nodes:
            if node.process is None:
                continue
            if node.alive():
                node.resume()
                node.process.kill()
                node.wait_end()
            try:
                node.check_not_crashed()
            except Failure as e:
                crashed.append(str(e))
            if report := verdict.SANITIZER_REPORT.search(node.log()):
                crashed.append(f"node {node.id} reports: {report[0]}")
        check(not crashed, "; ".join(crashed))


def needs(condition, why):
    if not condition:
        raise Skip(why)
