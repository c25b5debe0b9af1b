"""Sends bundles of appends with grpcio."""

import queue

from harness import equal
from stock_grpc import T


class Bundles:
    """An AppendStream with a session, after the reply to its first append. `logs` is a `Logs`."""

    def __init__(self, logs, log, wish="1000000"):
        self.logs, self.log, self.requests = logs, log, queue.Queue()
        self.session = logs.stub.OpenSession(logs.pb.OpenSessionRequest(), timeout=T).session
        self.call = logs.channel.stream_stream(
            f"/replog.v1.{'Logs' if log else 'Log'}/AppendStream", None,
            logs.pb.AppendReply.FromString)(iter(self.requests.get, None), timeout=12 * T,
                                            metadata=[("replog-bundles", wish)] if wish else [])
        self.call.add_done_callback(lambda _: self.requests.put(None))
        self.requests.put(self.entry(b"first", session=self.session, sequence=1))
        self.offer = next(self.call).bundle_bytes
        self.sent = self.answered = 1
        self.n_replies = 0

    def entry(self, key, **fields):
        request = self.logs.stub.batch([(key, b"v")], **{"log": self.log, **fields})
        return request.SerializeToString()

    def send(self, entries, **fields):
        self.requests.put(self.logs.pb.AppendRequest(
            session=self.session, sequence=self.sent + 1, acked_below=self.answered + 1,
            bundle=entries, **fields).SerializeToString())
        self.sent += len(entries)

    def seqs(self, n):
        """Returns the first seqs of the next n appends; None for a rejected one."""
        seqs = []
        while len(seqs) < n:
            reply = next(self.call)
            equal(reply.sequence, self.answered + len(seqs) + 1, "the number of a reply")
            is_rejected = reply.failed_condition or reply.no_log
            seqs += [None if is_rejected else reply.first_seq, *reply.further_seqs[::2]]
            self.n_replies += 1
        equal(len(seqs), n, "the answered appends")
        self.answered += n
        return seqs
