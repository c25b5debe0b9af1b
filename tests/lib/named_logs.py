"""Calls the service replog.v1.Logs with grpcio."""

from stock_grpc import Stub, T

# Small segments, so that a few hundred KiB make the leader carry the default log.
SMALL_WAL = ["--segment-bytes", "65536"]


class Logs:
    """The methods of replog.v1.Logs on one node, or on a channel. A log "" is the default log."""

    def __init__(self, t, node=None, channel=None):
        self.stub = Stub(t, node, channel)
        self.pb, self.channel = self.stub.pb, self.stub.channel

    def stream(self, name, *requests):
        """Sends messages to a method of any kind, and returns the call, which yields replies."""
        method = self.pb.DESCRIPTOR.services_by_name["Logs"].methods_by_name[name]
        call = self.channel.stream_stream(
            f"/replog.v1.Logs/{name}",
            lambda m: m if isinstance(m, bytes) else m.SerializeToString(),
            getattr(self.pb, method.output_type.name).FromString)
        return call(iter(requests), timeout=6 * T, wait_for_ready=True)

    def open(self, name, /, **fields):
        return self.stream(name, getattr(self.pb, name + "Request")(**fields))

    def __call__(self, name, /, **fields):
        (reply,) = self.open(name, **fields)
        return reply

    def create(self, log, **settings):
        return self("CreateLog", log=log, **settings).info

    def info(self, log):
        (found,) = [i for i in self("ListLogs", prefix=log, limit=1).logs if i.name == log]
        return found

    def put(self, log, key, value=b"v", **fields):
        """Appends one record, and returns its seq."""
        (reply,) = self.stream("Append", self.stub.batch([(key, value)], log=log, **fields))
        return reply.first_seq

    def fill(self, log, n, size=1000):
        """Appends n records without a key in batches of 10, and returns their seqs."""
        batches = [self.stub.batch([(b"",
                                     b"%06d" % k * (size // 6)) for k in range(i, min(i + 10, n))],
                                   log=log, batch=True) for i in range(0, n, 10)]
        return [seq for reply in self.stream("AppendStream", *batches)
                for seq in range(reply.first_seq, reply.last_seq)]

    def read(self, log, **fields):
        return [r for m in self.open("Read", log=log, **fields) for r in m.records]

    def seqs(self, log, **fields):
        return [r.seq for r in self.read(log, **fields)]

    def status(self):
        return self.stub.Status(self.pb.StatusRequest(), timeout=T)

    def wal_first_seq(self, node):
        return next(m.first_seq for m in self.status().members if m.id == node.id)
