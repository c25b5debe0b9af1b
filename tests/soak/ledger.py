"""Accounts for any number of records in constant memory. The records of a stream are numbered, and
their content follows from their number. So a few counters describe each writer and reader."""

import collections
import hashlib
import threading

from harness import Loss, sound

KEYS, COLD_KEYS = 800, 100  # of a stream. A cold key is written once, at the beginning
ABORTED = b"aborted"  # the value in a transaction that aborts
LARGE_MIB = 9, 1, 3, 2  # of successive large values


class Stream:
    def __init__(self, name, has_tombstones=False, is_large=False):
        self.name, self.has_tombstones, self.is_large = name, has_tombstones, is_large
        self.sent = self.acknowledged = 0

    def record(self, n):
        """Returns a key, and a value that compresses to about half."""
        key = b"%d" % (n if n < COLD_KEYS else COLD_KEYS + n % KEYS)
        if self.has_tombstones and n % 7 == 0:
            return key, None
        size = LARGE_MIB[n % len(LARGE_MIB)] << 20 if self.is_large else 1000
        digits = hashlib.shake_128(f"{self.name} {n}".encode()).hexdigest(size // 2)
        return key, f"{n} {digits}".encode()

    def number_of(self, key, value, offset=None):
        """Checks a record. Pass `offset` unless the log has aborted records or other streams."""
        sound(value != ABORTED, f"{self.name}: an aborted record is visible")
        n = int(value.split()[0]) if value else offset
        if n is None or n >= self.sent or (key, value or None) != self.record(n):
            raise Loss(f"{self.name}: record {n} is changed: {key} {value!r:.40}")
        sound(offset in (None, n), f"{self.name}: record {n} is misplaced, at offset {offset}")
        return n

    def check_compacted(self, numbers, least_end):
        """Checks that a whole read of a compacted partition yields the last value of each key."""
        def view(some):
            return {pair for pair in dict(map(self.record, some)).items() if pair[1]}

        sound(numbers == sorted({*numbers}), f"{self.name}: records are doubled or reordered")
        end = max(least_end, max(numbers, default=-1) + 1)
        odd = view(numbers) ^ view([*range(min(end, COLD_KEYS)), *range(max(0, end - KEYS), end)])
        sound(not odd, f"{self.name}: last writes before record {end} are lost: {[*dict(odd)][:9]}")


class Cursor:
    """The progress of a reader or a group in a stream. Only a new assignment may repeat records,
    and only uncommitted ones."""

    def __init__(self, name, stream):
        self.name, self.stream, self.lock = f"{name} of {stream.name}", stream, threading.Lock()
        self.next = self.committed = 0
        self.floors, self.positions = {}, collections.Counter()  # by member

    def assign(self, member=0):
        self.floors[member] = self.committed

    def see(self, n, member=0):
        with self.lock:
            least = most = self.positions[member]
            if member in self.floors:
                least, most = self.floors.pop(member), self.next
            sound(n >= least, f"{self.name}: record {n} is doubled, expected {least}")
            sound(n <= most, f"{self.name}: record {most} is lost or reordered, got {n}")
            self.positions[member], self.next = n + 1, max(self.next, n + 1)

    def commit(self, end):
        with self.lock:
            self.committed = max(self.committed, end)

    def check_complete(self):
        sound(self.next == self.stream.acknowledged,
              f"{self.name}: records {self.next} to {self.stream.acknowledged} are lost or late")


class SharedCursor(Cursor):
    """The records that a share group has accepted, in any order, and at least once."""

    def __init__(self, name, stream):
        super().__init__(name, stream)
        self.ahead = set()

    def see(self, n, member=0):
        with self.lock:
            if n >= self.next:
                self.ahead.add(n)
            while self.next in self.ahead:
                self.ahead.remove(self.next)
                self.next += 1
