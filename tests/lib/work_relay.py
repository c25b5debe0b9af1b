"""A gRPC server in front of one member. It records calls of Work, and can refuse the fields and
methods that version 0.5 lacks, as that version does."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import Node, Test, free_port
from named_logs import Logs
from stock_grpc import grpc

NEW_FIELDS = {"WorkRequest": [8], "Lease": [3, 4, 5, 6], "Consumer": [13, 14, 16, 17],
              "SkipJobRequest": [3]}


def objections(message: Any) -> Iterator[str]:
    name = message.DESCRIPTOR.name
    for field, value in message.ListFields():
        if field.number in NEW_FIELDS.get(name, ()):
            yield (f"{name} has the unknown field {field.number}: upgrade the cluster, or remove "
                   "the field")
        elif field.message_type:
            for inner in value if field.label == field.LABEL_REPEATED else [value]:
                yield from objections(inner)


class WorkRelay:
    def __init__(self, t: Test, node: Node, is_old: bool = False) -> None:
        self.logs, self.is_old, self.n_refused = Logs(t, node), is_old, 0
        self.requests: list[Any] = []  # of Work, that were passed on
        self.new_methods = ["SetConsumer"]
        self.address = f"127.0.0.1:{free_port()}"
        self.server = grpc.server(ThreadPoolExecutor(16), [self])
        self.server.add_insecure_port(self.address)
        self.server.start()

    def service(self, details: Any) -> Any:
        return grpc.stream_stream_rpc_method_handler(
            lambda messages, context: self.forward(details.method, messages, context))

    def inspect(self, method: str, message: bytes, context: Any) -> None:
        request = getattr(self.logs.pb, f"{method}Request").FromString(message)
        if self.is_old and (text := next(objections(request), None)):
            self.n_refused += 1
            context.set_trailing_metadata([("replog-outcome", "not-applied")])
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, text)
        if method == "Work":
            self.requests.append(request)

    def forward(self, path: str, messages: Iterator[bytes], context: Any) -> Iterator[bytes]:
        method = path.rpartition("/")[2]
        if self.is_old and method in self.new_methods:
            context.abort(grpc.StatusCode.UNIMPLEMENTED, f"no method {path}")
        if method in ("Work", "CreateConsumer", "SkipJob"):
            self.inspect(method, message := next(messages), context)
            messages = iter([message])
        call = self.logs.channel.stream_stream(path)(messages)
        context.add_callback(call.cancel)
        try:
            yield from call
        except grpc.RpcError:
            context.set_trailing_metadata(call.trailing_metadata())
            context.abort(call.code(), call.details())

    def seqs(self, use: str) -> list[int]:
        """Returns the jobs in one list of all requests, such as `unused`."""
        return [lease.seq for request in self.requests for lease in getattr(request, use)]
