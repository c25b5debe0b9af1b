"""Connects client/python to the conformance tests. README.md describes the protocol."""

import itertools
import sys
from concurrent.futures import Future

import replog


def decode(word):
    return bytes.fromhex(word[1:])


def write_line(*words):
    print(*("x" + w.hex() if isinstance(w, bytes) else str(w).replace("\n", " ") for w in words))


def options_of(words):
    return dict(word.split("=", 1) for word in words)


class Commands:
    """Has a method for each command, which returns the words after `ok`."""

    def __init__(self, client):
        self.client, self.futures, self.reader = client, [], None
        self.error = None

    def submit(self, *items):
        writes, conditions = [], []
        for kind, key, *rest in (item.split(":") for item in items):
            if kind == "if":
                conditions.append(replog.Condition(decode(key), int(rest[0])))
            elif kind == "put":
                writes.append(replog.put(decode(key), decode(rest[0])))
            else:
                writes.append(replog.delete(decode(key)))
        try:
            future = self.client.submit(*writes, conditions=conditions)
        except replog.ReplogError as error:
            future = Future()
            future.set_exception(error)
        self.futures.append(future)

    def results(self):
        for future in self.futures:
            if e := future.exception():
                write_line("failed", e.status, e.outcome, getattr(e, "actual_seq", 0), e.text)
            else:
                write_line("appended", future.result().first_seq, future.result().last_seq)
        self.futures.clear()

    def outcome(self):
        return [self.error.outcome]

    def session(self):
        session = self.client.session()
        return session.last_sequence, session.last_seq

    def get(self, key):
        if pair := self.client.get(decode(key)):
            return pair.value, pair.seq
        raise replog.ReplogError("NOT_FOUND", "no such key")

    def scan(self, prefix):
        with self.client.scan(decode(prefix)) as scan:
            for pair in scan:
                write_line("pair", pair.key, pair.value, pair.seq)
            return [scan.as_of_seq]

    def open(self, *words):
        if self.reader:
            self.reader.close()
        o = options_of(words)
        self.reader = self.client.read(
            replog.Position(int(o.get("cluster", 0)), int(o.get("from", 0))),
            consumer=o.get("consumer"), prefix=decode(o.get("prefix", "x")),
            follow=o.get("follow") == "1")

    def next(self, count):
        for r in itertools.islice(self.reader, int(count)):
            write_line("record", r.seq, r.op.lower(), r.key, r.value, int(r.ends_batch))

    def position(self):
        return self.reader.position.cluster_id, self.reader.position.next_seq

    def commit(self):
        self.reader.commit()
        self.reader.close()

    def create_consumer(self, name, hold):
        self.client.create_consumer(name, hold=hold == "1")

    def consumers(self):
        for consumer in self.client.list_consumers():
            write_line("consumer", consumer.name, consumer.next_seq, int(consumer.hold))

    def delete_consumer(self, name):
        self.client.delete_consumer(name)


def main(endpoints, *words):
    o = options_of(words)
    files = [o.get(name) for name in ("tls_ca", "tls_cert", "tls_key")]
    client = replog.Client(
        endpoints, session_name=o.get("session"), window=int(o.get("window", 256)),
        timeout=int(o.get("timeout_ms", 0)) / 1000 or None, token=o.get("token"),
        fixed_endpoints=o.get("fixed") == "1", cluster_id=int(o.get("cluster", 0)),
        tls=replog.Tls(*files) if any(files) else None)
    commands = Commands(client)
    sys.stdout.reconfigure(line_buffering=True)
    for line in sys.stdin:
        name, *arguments = line.split()
        try:
            write_line("ok", *getattr(commands, name.replace("-", "_"))(*arguments) or ())
        except replog.ReplogError as error:
            commands.error = error
            write_line("error", error.status, error.text)
    client.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
