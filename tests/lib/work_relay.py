"""A gRPC server in front of one member, which records the calls of Work."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import Node, Test, free_port
from named_logs import Logs
from stock_grpc import grpc


class WorkRelay:
    def __init__(self, t: Test, node: Node) -> None:
        self.logs = Logs(t, node)
        self.requests: list[Any] = []  # of Work, that were passed on
        self.address = f"127.0.0.1:{free_port()}"
        self.server = grpc.server(ThreadPoolExecutor(16), [self])
        self.server.add_insecure_port(self.address)
        self.server.start()

    def service(self, details: Any) -> Any:
        return grpc.stream_stream_rpc_method_handler(
            lambda messages, context: self.forward(details.method, messages, context))

    def forward(self, path: str, messages: Iterator[bytes], context: Any) -> Iterator[bytes]:
        if path.endswith("/Work"):
            self.requests.append(self.logs.pb.WorkRequest.FromString(message := next(messages)))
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
