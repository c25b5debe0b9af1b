"""The synchronous client."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from typing import Self

from ._batch import Ack, Condition, Write
from ._checks import checked_name, checked_topic
from ._core import Core
from ._errors import ALL_PARTITIONS
from ._extras import Duration
from ._io import Threads, run
from ._producer import Producer
from ._reader import Reader, Scan
from ._runner import GRACE_S, Runner
from ._settings import Settings
from ._tls import Tls
from ._types import (Appended, Consumer, JobInfo, LogInfo, Pair, Pairs, Position, Session, Timer,
                     Truncation)
from ._worker import Job, Worker


class Log:
    """The records, keys and consumers of one log, from `Client.log`.

    A `Client` is the `Log` of the default log. If a named log does not exist, calls raise
    "NOT_FOUND" with the cause "no-log".
    """

    def __init__(self, core: Core, name: str) -> None:
        self._core: Core = core
        self._log_name = name

    def append(self, *writes: Write, conditions: Sequence[Condition] = (), ack: Ack = "quorum",
               timeout: float | None = None) -> Appended:
        """Appends one atomic batch exactly once, and waits until it is durable on a majority.

        With `ack` "leader", it waits only for the leader's disk, and can be lost with the leader.
        It then has no session and no conditions, and is not repeated after an unknown outcome.
        With "all", it waits for every voter. Without a `session_name`, such appends have their own
        window and order, so that an absent member does not delay other appends.

        Writes and conditions may name other named logs. If all do, a `Client` takes them, too.

        Raises:
            ConditionFailed: One of `conditions` does not hold.
            SessionTakenOver: Another client has opened `session_name`.
            ReplogError: "INVALID_ARGUMENT" if a limit is exceeded, "RESOURCE_EXHAUSTED" if the disk
                or the window stayed full, or "DEADLINE_EXCEEDED". Check `outcome` before a retry.
        """
        self._core.check_may_wait("append")
        return self.submit(*writes, conditions=conditions, ack=ack, timeout=timeout).result()

    def submit(self, *writes: Write, conditions: Sequence[Condition] = (), ack: Ack = "quorum",
               timeout: float | None = None, large_values: bool = False) -> Future[Appended]:
        """Begins an `append`, and waits only for space in the window.

        Batches enter the log in the order of the calls. A failed one does not stop later ones.
        An invalid batch, a window that stays full and a closed client raise an error here. The
        future has all other errors, and cannot be cancelled. Its callbacks run on a thread of the
        client and must not block. They may call `submit`, which then does not wait for space.
        `large_values` has no effect.
        """
        future: Future[Appended]
        future, rest = self._core.submit(self._log_name, writes, conditions, ack, timeout)
        if rest:
            run(rest)
        return future

    def producer(self, *, max_bytes: int = 16 << 20, batch_bytes: int = 256 << 10,
                 timeout: float = 120, large_values: bool = False) -> Producer:
        """Returns a `Producer` for a stream of records, without a call to the cluster.

        Args:
            max_bytes: The limit of the records without a result, with 64 bytes more for each.
            batch_bytes: The limit of a batch. A record above either limit is sent alone.
            timeout: The limit in seconds for each batch with its retries, and for a `send`.
            large_values: Has no effect.
        """
        return self._core.producer(Producer, self._log_name, max_bytes, batch_bytes, timeout)

    def flush(self, *, timeout: float | None = None) -> None:
        """Waits until all earlier appends of the client, to any log, have succeeded or failed.

        That includes the records of its producers. The futures and the producers have the errors.
        Raises "DEADLINE_EXCEEDED" after the timeout, and the appends continue.
        """
        run(self._core.flush(timeout))

    def get(self, key: bytes | str, *, stale: bool = False,
            timeout: float | None = None) -> Pair | None:
        """Returns the value of a key with its seq, or None if the key does not exist.

        The read is linearizable. With `stale`, any member replies from its store, which may lag.
        """
        return run(self._core.get(self._log_name, key, stale, timeout))

    def get_many(self, keys: Iterable[bytes | str], *, stale: bool = False,
                 timeout: float | None = None) -> Pairs:
        """Returns the result of `get` for each key of a named log, all as of one seq.

        Raises "INVALID_ARGUMENT" above 10,000 keys, or 3 MiB of keys or of values.
        """
        return run(self._core.get_many(self._log_name, keys, stale, timeout))

    def scan(self, prefix: bytes | str = b"", *, from_key: bytes | str = b"",
             to_key: bytes | str = b"", limit: int | None = None, reverse: bool = False,
             stale: bool = False, timeout: float | None = None) -> Scan:
        """Returns the pairs whose keys begin with `prefix`, in the order of the keys.

        The scan includes `from_key` and excludes `to_key`. `reverse` returns the same keys from the
        last to the first, and `limit` ends the scan after that number of pairs. `stale` is as in
        `get`. Waits for the first reply; the timeout applies to each one.
        """
        return run(self._core.scan(Scan, self._log_name, prefix, from_key, to_key, limit, reverse,
                                   stale, timeout))

    def read(self, start: int | Position = 0, *, consumer: str | None = None, since_us: int = 0,
             from_end: bool = False, to_seq: int = 0, prefix: bytes | str = b"",
             count: int | None = None, follow: bool = False, from_offset: int | None = None,
             kept: bool | None = None, timeout: float | None = None) -> Reader:
        """Returns a reader of the log. Errors of the cluster are raised when it is read.

        Args:
            start: The first seq, or a saved position; 0: the beginning of the log.
            consumer: Begins at the position of this existing consumer instead.
            since_us: Begins at this time instead, in microseconds since 1970. If the log begins
                later because it was truncated, the reader issues a `TruncatedWarning`.
            from_end: Waits for the end of the log, and begins there instead. The reader returns
                all records that are appended after this call, or first raises an error.
            from_offset: Begins at this offset of a named log instead.
            kept: False omits the kept records of a compacted partition, which have the seq 0.
                Otherwise a read with `to_seq` raises "OUT_OF_RANGE" where it would need them.
                True excludes `to_seq` and `consumer`.
            to_seq: The last seq; 0: the present end of the log, or no end with `follow`.
            prefix: Returns only records whose keys begin with it.
            count: Ends after this number of records, also within a batch.
            follow: Waits for new records, as long as a member is reachable.
            timeout: The limit for each reply of a member; 3 seconds more with `follow`.
        """
        return run(self._core.read(Reader, self._log_name, start, consumer, since_us, from_end,
                                   to_seq, prefix, count, follow, from_offset, kept, timeout))

    def create_consumer(self, name: str, *, next_seq: int = 0, hold: bool = False,
                        hold_limit_bytes: int = 0, shared: bool = False, ordered: bool = False,
                        lease_ms: int = 0, attempts: int = 0,
                        time_limit: Duration | None = None, backoff: Sequence[Duration] = (),
                        dead_letter: "str | Log | None" = None,
                        timeout: float | None = None) -> Consumer:
        """Creates a `Consumer`, or returns the existing one unchanged.

        `next_seq` 0 is the beginning of the log. Raises "OUT_OF_RANGE" if it is not in the log,
        and "FAILED_PRECONDITION" for 0 if the log begins with kept records.
        With `shared`, `lease_ms` 0 is 30 seconds, and `attempts` 0 is 5. "ALREADY_EXISTS" is raised
        if the existing consumer lacks the requested hold or limit, or differs in `shared` or in a
        given setting of a shared one. Settings that `set_consumer` has changed are not compared.

        `time_limit`, `backoff` and `dead_letter` need a named log, and imply `shared`. Their
        durations are seconds or timedeltas, up to 7 days. `Consumer` describes them.
        """
        return run(self._core.create_consumer(
            self._log_name, name, next_seq, hold, hold_limit_bytes, shared, ordered,
            Settings(lease_ms, attempts, time_limit, backoff, dead_letter), timeout))

    def set_consumer(self, name: str, *, lease_ms: int | None = None,
                     attempts: int | None = None, time_limit: Duration | None = None,
                     backoff: Sequence[Duration] | None = None,
                     dead_letter: "str | Log | None" = None,
                     timeout: float | None = None) -> Consumer:
        """Changes a shared consumer of a named log, and keeps its jobs.

        None keeps a setting. 0, [] and "" restore its default.
        """
        settings = Settings(lease_ms, attempts, time_limit, backoff, dead_letter)
        return run(self._core.set_consumer(self._log_name, name, settings, timeout))

    def pause_consumer(self, name: str, *, timeout: float | None = None) -> Consumer:
        """Lets a shared consumer of a named log lease no further jobs. Running ones continue."""
        return run(self._core.set_consumer(self._log_name, name, Settings(paused=True), timeout))

    def resume_consumer(self, name: str, *, timeout: float | None = None) -> Consumer:
        """Ends the effect of `pause_consumer`."""
        return run(self._core.set_consumer(self._log_name, name, Settings(paused=False), timeout))

    def commit_position(self, name: str, position: int | Position, *, seek: bool = False,
                        timeout: float | None = None) -> Consumer:
        """Moves a consumer to its first unprocessed seq; backwards only with `seek`.

        Costs a record in the log. Raises "NOT_FOUND" if the consumer does not exist.
        """
        return run(self._core.commit_position(self._log_name, name, position, seek, timeout))

    def list_consumers(self, *, timeout: float | None = None) -> list[Consumer]:
        """Returns all consumers in the order of their names."""
        return run(self._core.list_consumers(self._log_name, timeout))

    def delete_consumer(self, name: str, *, timeout: float | None = None) -> None:
        """Deletes a consumer, so that it no longer holds back truncation."""
        run(self._core.delete_consumer(self._log_name, name, timeout))

    def work(self, name: str) -> Worker:
        """Returns a `Worker` for a shared consumer, without a call to the cluster.

        A client can have 1,000 open workers.
        """
        return Worker(self._core, self._log_name, name)

    def run(self, name: str, handler: Callable[[Job], object], *,
            concurrency: int = 1, batch: int = 1, grace: Duration = GRACE_S,
            stop: threading.Event | None = None, signals: bool = True) -> None:
        """Calls `handler` on a thread for each job of a shared consumer, until a stop.

        A return finishes the job, unless the handler has ended it. An exception fails the job, and
        goes to the logger "replog". A thread whose job has lost its lease is replaced.

        Args:
            concurrency: The number of jobs at a time, at most 1,000.
            batch: Each thread leases up to this number of jobs in one call, at most 256. It runs
                them in turn, and reports them together. A stop returns those that have not begun.
            grace: The time for running jobs after a stop. A second signal ends it. The remaining
                jobs return without using an attempt, and their threads end with the process.
            stop: Stops the runner when it is set.
            signals: In the main thread, SIGTERM and SIGINT stop the runner. Their handlers are
                restored at its end.

        Raises:
            ReplogError: As for a `Worker`, or "RESOURCE_EXHAUSTED" if too many handlers hang.
        """
        runner = Runner(self._core, self._log_name, name, Job, handler, concurrency, batch, grace,
                        stop)
        run(runner.run(signals))

    def jobs(self, name: str, *, timeout: float | None = None) -> list[JobInfo]:
        """Returns the open and parked jobs of a shared consumer in the order of their seqs.

        The timeout applies to each page of 1,000 jobs.
        """
        return run(self._core.jobs(self._log_name, name, timeout))

    def retry_jobs(self, name: str, seq: int | None = None, *, timeout: float | None = None) -> int:
        """Lets one parked job or all of them begin again, and returns their number.

        Raises "FAILED_PRECONDITION" if the job `seq` is open, and "NOT_FOUND" if there is none.
        """
        return run(self._core.retry_jobs(self._log_name, name, seq, timeout))

    def retry_delayed_jobs(self, name: str, seq: int | None = None, *,
                           timeout: float | None = None) -> int:
        """Ends the delay of one pending job, or all delays. Returns the number of these jobs.

        They keep their attempts. Needs a named log. `seq` may also be that of records for later,
        which then enter the log at once.
        """
        return run(self._core.retry_delayed_jobs(self._log_name, name, seq, timeout))

    def retry_dead_letters(self, name: str, *, from_seq: int | None = None,
                           to_seq: int | None = None, timeout: float | None = None) -> int:
        """Lets a consumer's dead letters begin again with their old ids. Returns their number.

        Appends to no log. Each letter is retried once, however often the call is made. With
        from_seq, all letters of the range are retried instead, and a job can run once for each of
        its letters. The seqs are those of the dead-letter log. The timeout limits each step.
        """
        return run(self._core.retry_dead_letters(self._log_name, name, from_seq, to_seq, timeout))

    def skip_job(self, name: str, seq: int, *, timeout: float | None = None) -> None:
        """Ends an unfinished job without a worker. Raises "NOT_FOUND" if there is none."""
        run(self._core.skip_job(self._log_name, name, seq, timeout))

    def skip_parked_jobs(self, name: str, *, timeout: float | None = None) -> int:
        """Ends all parked jobs, and returns their number. A lost reply makes that too low."""
        return run(self._core.skip_parked_jobs(self._log_name, name, timeout))

    def timers(self, *, timeout: float | None = None) -> Iterator[Timer]:
        """Iterates over the waiting timers of a named log, in the order in which they fire.

        The timeout applies to each page of up to 1,000 timers. An error ends the iteration.
        """
        page: bytes | None = b""
        while page is not None:
            timers, page = run(self._core.timers(self._log_name, page, timeout))
            yield from timers

    def cancel_timer(self, seq: int, *, timeout: float | None = None) -> bool:
        """Removes the records for later that have got `seq` from their append.

        Returns false if no such timer waits. If an earlier attempt of this call may have cancelled
        it, raises "NOT_FOUND" with the cause "no-timer" and the outcome "unknown" instead.
        """
        return run(self._core.cancel_timer(self._log_name, seq, timeout))

    def truncate(self, upto: int, *, timeout: float | None = None) -> Truncation:
        """Requests that the records up to and including the seq `upto` be dropped.

        Keys stay in the store. Each record is dropped once no member and no consumer with `hold`
        needs it, even after this call. Raises "OUT_OF_RANGE" if `upto` is not committed.
        """
        return run(self._core.truncate(self._log_name, upto, timeout))

    def close(self) -> None:
        """Does nothing: a handle has no resources, and its client stays open.

        A `with` block that ends without an exception calls `flush`.
        """

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._core.leave_log(exception_type))


class Topic:
    """All partitions of a topic, as Kafka's clients see it, from `Client.topic`.

    The caller needs the right to all partitions. If the topic does not exist, calls raise
    "NOT_FOUND" with the cause "no-log".
    """

    def __init__(self, core: Core, name: str) -> None:
        self.name: str = checked_topic(name)
        self._core: Core = core
        self._all = Log(core, name + ALL_PARTITIONS)

    def create(self, *, partitions: int | None = None,
               settings: Mapping[str, str | int] | None = None,
               timeout: float | None = None) -> bool:
        """Creates the topic with Kafka's settings, such as {"cleanup.policy": "compact"}.

        The members have the defaults. Returns false if the topic exists with the given values, and
        raises "ALREADY_EXISTS" if it has others.
        """
        return run(self._core.create_topic(self.name, partitions, settings, timeout))

    def partitions(self, *, timeout: float | None = None) -> list[Log]:
        """Returns the log of each partition, for readers and consumers: NAME#0, NAME#1, ..."""
        return [Log(self._core, log) for log in run(self._core.partitions(self.name, timeout))]

    def append(self, *writes: Write, conditions: Sequence[Condition] = (), ack: Ack = "quorum",
               timeout: float | None = None) -> Appended:
        """Is like `Log.append`, also if the topic is widened meanwhile.

        Each key goes to the partition that Kafka's Java client chooses. Writes without a key share
        any partition. A batch can reach 1,024 partitions. A condition must name its log.
        """
        return self._all.append(*writes, conditions=conditions, ack=ack, timeout=timeout)

    def submit(self, *writes: Write, conditions: Sequence[Condition] = (), ack: Ack = "quorum",
               timeout: float | None = None) -> Future[Appended]:
        """Begins an `append`, like `Log.submit`."""
        return self._all.submit(*writes, conditions=conditions, ack=ack, timeout=timeout)

    def get(self, key: bytes | str, *, timeout: float | None = None) -> Pair | None:
        """Returns the latest value of a key in any partition, or None.

        Raises "FAILED_PRECONDITION" with the cause "later-tombstone" if another partition has
        deleted the key since. Reads the whole topic if that is not compacted, or if the value is
        in another partition than `append` would choose.
        """
        return self._all.get(key, timeout=timeout)


class Client(Log):
    """A connection to a cluster, which finds the leader and retries without duplicates.

    The methods of `Log` use the default log, and `log` returns a handle of a named one.

    Threads may share a client. In a forked child, `close` does nothing, and all other calls raise
    "FAILED_PRECONDITION". Keys and values of type str are encoded as UTF-8. All methods raise
    ReplogError. Their `timeout` replaces that of the client. A normal exit of the interpreter waits
    for submitted appends as `flush` does, and reports on stderr those that fail.

    Args:
        endpoints: Any members, as a list of "HOST:PORT" or separated by commas. The constructor
            does not connect.
        session_name: Continues the session of the last client with this name, whose appends fail
            from then on. The first append does that, or `session`.
        window: The limit of unanswered appends, at most 1024.
        window_bytes: The limit of their total size. A larger append is sent alone.
        timeout: The limit of a call in seconds, including its retries. The default is 10, and
            starts again for an append or a flush whenever an earlier append is answered.
        fixed_endpoints: Uses only `endpoints`, such as a load balancer, and never the address of
            the leader.
        tls: Encrypts the connections.
        token: A bearer token or "USER:PASSWORD", instead of a certificate. Needs `tls`.
        cluster_id: Uses only this cluster. The default is the first one that replies. If all
            endpoints belong to other clusters, calls raise "FAILED_PRECONDITION".
        client_id: Names the program for quotas and `replog top`, in up to 255 printable ASCII
            characters. No append or flush times out while a quota holds it.
    """

    def __init__(self, endpoints: str | Sequence[str], *, session_name: str | None = None,
                 window: int = 256, window_bytes: int = 16 << 20, timeout: float | None = None,
                 fixed_endpoints: bool = False, tls: Tls | None = None,
                 token: str | None = None, cluster_id: int = 0,
                 client_id: str | None = None) -> None:
        super().__init__(Core(Threads(), endpoints, session_name, window, window_bytes, timeout,
                              fixed_endpoints, tls, token, cluster_id, client_id), "")

    def session(self, *, timeout: float | None = None) -> Session:
        """Takes over `session_name` once, and returns the state in which its last owner left it."""
        return run(self._core.session(timeout))

    def log(self, name: str) -> Log:
        """Returns a handle of a named log, without a call to the cluster.

        All handles share the connections, the window and the session of the client, so appends
        keep their order across logs. A name has 1 to 128 letters, digits, and .-_:/@+=#
        """
        return Log(self._core, checked_name(name))

    def topic(self, name: str) -> Topic:
        """Returns a handle of a topic, which shares the session like those of `log`.

        `log(name)` of a topic with several partitions fails with the cause "whole-topic".
        """
        return Topic(self._core, name)

    def create_log(self, name: str, *, retain_ms: int = 0, retain_bytes: int = 0,
                   no_kv: bool = False, compression: str | None = None,
                   max_message_bytes: int | None = None,
                   timeout: float | None = None) -> LogInfo:
        """Creates a named log, or returns the existing one if it has the same settings.

        `LogInfo` describes the settings. Raises "ALREADY_EXISTS" if they differ.
        Without `compression`, a new log has "none", and an existing log may have any.
        `max_message_bytes` permits values up to that size, from 1 MiB to 10 MiB.
        """
        return run(self._core.create_log(name, retain_ms, retain_bytes, no_kv, compression,
                                         max_message_bytes, timeout))

    def set_log(self, name: str, *, retain_ms: int | None = None,
                retain_bytes: int | None = None, compression: str | None = None,
                max_message_bytes: int | None = None,
                timeout: float | None = None) -> LogInfo:
        """Changes the settings of a named log. None keeps a setting, and 0 removes a limit."""
        return run(self._core.set_log(name, retain_ms, retain_bytes, compression,
                                      max_message_bytes, timeout))

    def delete_log(self, name: str, *, force: bool = False, timeout: float | None = None) -> None:
        """Deletes a named log with its records, keys and consumers.

        Raises "NOT_FOUND" if it does not exist. Without `force`, a consumer with `hold` causes
        "FAILED_PRECONDITION". The timeout applies to finding the log, and again to deleting it.
        """
        run(self._core.delete_log(name, force, timeout))

    def logs(self, prefix: str = "", *, timeout: float | None = None) -> list[LogInfo]:
        """Returns the named logs whose names begin with `prefix`, in the order of the names.

        The timeout applies to each page of 1,000 logs.
        """
        return run(self._core.logs(prefix, timeout))

    def close(self) -> None:
        """Ends incomplete appends, reads and calls of other threads with "CANCELLED".

        First closes its workers, and stores committed positions or reports them on stderr. A `with`
        block that ends without an exception calls `flush`, and raises an error for such a position.
        """
        run(self._core.close())

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._core.leave(exception_type))
