"""Controls a client library through its driver in tests/conformance. This is their protocol.

    DRIVER ENDPOINTS [session=NAME] [window=N] [timeout_ms=N] [fixed=1] [cluster=ID] [client_id=ID]
                     [tls_ca=FILE] [tls_cert=FILE] [tls_key=FILE] [token=TOKEN] [large_values=1]

The driver opens one client, with fixed endpoints if fixed=1. If that fails, it prints an error line
and exits with 1. It reads one command from each line of its input, then closes the client and exits
with 0. Numbers are decimal. A KEY, VALUE or REASON is "x" and its bytes in hexadecimal. A NAME may
contain "=". Only C needs large_values; the other drivers ignore it.

An answer has any number of data lines, and then "ok [WORD...]" or "error STATUS TEXT". STATUS is a
name such as OUT_OF_RANGE. Below, "=>" precedes the data lines, and the "ok" line if it has words.

Appends

An ITEM is put:KEY:VALUE, delete:KEY or if:KEY:SEQ. Options follow after commas: h=KEY:VALUE (a
header; the VALUE "-" is null), time=MS (event time), ttl=MS, delay=MS, at=MS (due time), log=NAME.
Both times may be 0 or negative. "if" takes only log, and "send" only h, time and ttl. A driver
passes options on unchecked; a refusal by its library is INVALID_ARGUMENT and not-applied.

submit ITEM... [ack=leader|quorum|all] [large_values=1]
    Waits for space in the window, and begins an append. Only "results" reports its failure.
results
    Waits for the appends since the last "results". OUTCOME is applied, not-applied or unknown.
    => appended FIRST_SEQ LAST_SEQ, or failed STATUS OUTCOME ACTUAL_SEQ TEXT, in order
outcome => ok OUTCOME of the previous command, which has failed
cause => ok CAUSE of that command, or of the last failure in "results"; "-" if it has none
session => ok LAST_SEQUENCE LAST_SEQ of the predecessor of the named session, which it opens
producer [max_bytes=N] [batch_bytes=N] [timeout_ms=N] [large_values=1]
    Opens the producer. An earlier one must be closed.
send ITEM... [count=N] [silent=1]
    Sends each item as a record, up to the first error. "count" sends the only item N times, with
    0 to N-1 in decimal after its key. "silent" omits the callbacks.
flush [close=1]
    Lists the callbacks since the last "flush" in the order of their calls, also if it fails.
    => sent SEQ, or failed STATUS OUTCOME 0 TEXT
timers => timer SEQ DUE_US records|expiry|outdated RECORDS BYTES KEY, of all pages
cancel-timer SEQ => ok 1; 0 if the timer does not exist

Keys

get KEY => ok VALUE SEQ; fails with NOT_FOUND if the key is absent
expiry KEY => ok its expiry by a get, by a get of many keys, and by a scan; 0: none
get-many KEY... [stale=1] => value VALUE SEQ, or absent, in order; ok AS_OF_SEQ
scan PREFIX [limit=N] [reverse=1] => pair KEY VALUE SEQ; ok AS_OF_SEQ

Readers

open [from=SEQ] [offset=N] [cluster=ID] [at=TEXT] [consumer=NAME] [since=MICROSECONDS] [end=1]
     [prefix=KEY] [count=N] [follow=1] [kept=0|1]
    Replaces the reader. A malformed position in "at" fails here with INVALID_ARGUMENT, but errors
    of the cluster are left to "next".
next N
    Reads N records, or fewer at the end. A following reader fails after timeout_ms instead.
    => record SEQ put|delete KEY VALUE ENDS_BATCH (0 or 1); likewise for the next three commands
poll MS
    Waits that long for one record.
next-batch N
    Takes one list of up to N records; none at the end.
poll-batch N MS
    Waits that long for such a list. A library without this call does "poll".
extras
    Makes later "record" and "job" lines end with OFFSET EVENT_TIME_MS TTL_MS, each "-" if absent,
    and KEY:VALUE for each header.
header KEY => ok VALUE, the last one of that header in the last record; "-" if null or absent
position [text=1] => ok CLUSTER_ID NEXT_SEQ after the last record, or the text form
commit [keep=1] [wait=1]
    Commits that position, and closes the reader unless "keep". "wait" waits until it is stored.
truncated => ok TIME at which the log begins, if the reader has warned of truncation; else 0
omitted => ok OFFSET before which the reader omits kept records; else 0
follow PREFIX N
    Follows the logs PREFIX0 to PREFIX(N-1), and waits until each reader has a record or an error.
    => failed STATUS CAUSE TEXT for the first error; ok SERVED FAILED
followed
    Waits for one more record or error of each served reader, and answers like "follow".
abandon N
    Opens a following reader, takes a record and drops the reader, N times, in turn in each way that
    the language has. Then collects garbage.
close
    Ends the client, with its reader still open if the library permits that. Fails if a committed
    position was not stored. No command follows.

Logs and consumers

An append to a missing log fails with NOT_FOUND. Other commands may also use FAILED_PRECONDITION,
and their TEXT contains "there is no log".

use NAME
    Selects the log of later commands; "-" is the default log. An invalid name fails here. Waits for
    no append, and an open reader keeps its log.
use-topic NAME
    Selects a topic likewise, for "submit", "get" and the next two commands.
create-topic PARTITIONS [SETTING=VALUE...] => ok 1; 0 if it existed. PARTITIONS 0 is the default
use-partition INDEX => ok COUNT of the partitions, from whose list it selects that log
create-log NAME [retain_ms=N] [retain_bytes=N] [no_kv=1] [compression=CODEC] => ok ID
set-log NAME [retain_ms=N] [retain_bytes=N]
    Changes the given limits; 0 removes one.
set-log NAME compression=CODEC
log-compression NAME => ok CODEC
set-log NAME max_message_bytes=N
log-limit NAME => ok MAX_VALUE_BYTES
delete-log NAME [force=1]
logs [PREFIX] => log NAME ID RETAIN_MS RETAIN_BYTES NO_KV FIRST_SEQ LAST_SEQ RECORDS LAG
log-timers NAME => ok TIMERS TIMER_BYTES TIMER_LATE_MS, from the list of logs
truncate SEQ => ok FIRST_SEQ
create-consumer NAME HOLD
    Creates it at the beginning of the log. HOLD is 0 or 1.
consumers => consumer NAME NEXT_SEQ HOLD LAG
seek NAME SEQ
delete-consumer NAME

Jobs

index=I selects a job of the batch, by default the first. A SETTING is lease_ms=N, attempts=N,
time_limit_ms=N, backoff=MS,MS... or dead_letter=LOG.

worker NAME [keep=1]
    Closes and replaces the worker. With "keep", it keeps its jobs until the driver is killed.
take N|one MS
    Waits that long for a batch of up to N jobs, or for a single job. A stopped worker gets none.
    => job SEQ KEY VALUE ATTEMPT
finish [release=I,J...] [only=I,J...]
    Releases the jobs with these indexes, and finishes the rest of the batch, or only those jobs.
    => lost SEQ for each job whose lease had ended, also if the command fails
done [ITEM...] [log=NAME] [timeout_ms=N] [index=I] => ok FIRST_SEQ, if there are items
    Finishes one job, with the items as results. In C, the client's timeout counts like timeout_ms.
release MS|- [one=1]
    Releases all jobs, or the first one, with that delay. It may be 0, and "-" is the usual one.
fail REASON [delay=MS] [retry=0] [index=I]
    Fails one job. Bytes that are not UTF-8 become an invalid string of the language.
give-back [delay=MS] [index=I]
    Returns one job that has not failed.
run NAME N => ran SEQ for each call of the handler
    Runs the runner with batches of N until SIGTERM. The value of a job is the action of its
    handler: fail with "bad job", call done, send SIGTERM (term), or sleep that number of ms.
leave done|block
    Ends the batch without a list of its jobs: by a call, or by the end of a block if the language
    has that. C has no such command.
stop
lost => ok SEQ... of the jobs of the last "take" that are marked as lost
create-queue NAME [start=SEQ] [ordered=1] SETTING...
set-queue NAME SETTING...
    Changes the settings; 0 or "-" restores a default.
pause NAME
resume NAME
queue NAME => ok WAITING OPEN PARKED ORDERED, the five settings, and PAUSED
jobs NAME => info SEQ PENDING|LEASED|PARKED ATTEMPTS TIME_US WORKER REASON DUE_US LEASED_US, of all
    pages. WORKER is written like a key.
retry-delayed NAME [SEQ] => ok COUNT
retry-letters NAME [FROM TO] => ok COUNT, and the count of all its dead letters
retry NAME [SEQ] => ok COUNT, after retrying one parked job, or all
skip NAME SEQ|parked => with "parked": ok COUNT
"""

import functools
import os
import queue
import re
import subprocess
import threading

import node_client
import python_client
from harness import PATIENCE, SLOW, Failure, check, equal, spawn

LANGUAGES = ("c", "python", "aio", "node")
TIMEOUT_S = 15 * PATIENCE * SLOW


def encode(value):
    if isinstance(value, tuple):
        return ":".join(map(encode, value))
    return f"x{value.hex()}" if isinstance(value, bytes) else str(value)


def decode(word):
    if re.fullmatch("x[0-9a-f]*", word) and len(word) % 2:
        return bytes.fromhex(word[1:])
    return int(word) if word.isdigit() else word


def settings(options):
    return [f"{name}={encode(value)}" for name, value in options.items() if value is not None]


class Driver:
    """One client. Keys and values are bytes, and items of an append are tuples."""

    def __init__(self, t, language, endpoints, **options):
        self.language = language
        if language == "c":
            argv = [os.path.join(os.path.dirname(t.replog), "..", "tests", "conformance_driver")]
        else:
            argv = {"node": node_client.driver, "python": python_client.driver,
                    "aio": python_client.aio_driver}[language](t)
        options.setdefault("timeout_ms", int(TIMEOUT_S * 1000))
        with open(os.path.join(t.dir, "driver.err"), "ab") as errors:
            self.process = spawn([*argv, endpoints, *settings(options)], stdin=subprocess.PIPE,
                                 stdout=subprocess.PIPE, stderr=errors, encoding="utf-8")
        self.lines = queue.Queue()
        threading.Thread(target=self.collect, daemon=True).start()

    def collect(self):
        for line in self.process.stdout:
            self.lines.put(tuple(map(decode, line.split())))
        self.lines.put(())

    def send(self, *words, **options):
        print(*map(encode, words), *settings(options), file=self.process.stdin, flush=True)

    def receive(self):
        """Returns the data lines of the next answer, and its last line."""
        data = []
        while True:
            try:
                line = self.lines.get(timeout=2 * TIMEOUT_S)
            except queue.Empty:
                raise Failure("the driver does not answer") from None
            check(line, "the driver has ended")
            if line[0] in ("ok", "error"):
                return data, line
            data.append(line)

    def call(self, *words, **options):
        """Runs a command that must succeed. Returns its data lines, and the words after "ok"."""
        self.send(*words, **options)
        data, last = self.receive()
        check(last[0] == "ok", f"{words[0]}: {' '.join(map(str, last))}")
        return data, last[1:]

    def value(self, *words):
        return self.call(*words)[1]

    def rows(self, *words):
        return [line[1:] for line in self.call(*words)[0]]

    def status(self, *words):
        """Runs a command, and returns the name of its status."""
        self.send(*words)
        _, last = self.receive()
        return "OK" if last[0] == "ok" else last[1]

    def results(self):
        """Returns (first_seq, last_seq) or (status, outcome, actual_seq) for each append."""
        return [row[:3] for row in self.rows("results")]

    def append(self, *items):
        self.call("submit", *items)
        return self.results()[0]

    def close(self):
        self.process.stdin.close()
        equal(self.process.wait(TIMEOUT_S), 0, "exit status of the driver")


def for_each_language(behaviour, kind=Driver):
    """Defines the tests. `behaviour` receives the Test, and a function that opens a client."""
    for language in LANGUAGES:
        def test(t, language=language):
            behaviour(t, functools.partial(kind, t, language))
        test.__module__ = behaviour.__module__
        test.pytestmark = getattr(behaviour, "pytestmark", [])
        behaviour.__globals__[f"test_{behaviour.__name__}_in_{language}"] = test
