"""Uses both clients with a grpcio that differs from the usual one. Arguments: ENDPOINTS VARIANT."""

import asyncio
import sys
import types
from concurrent.futures import ThreadPoolExecutor
from unittest import TestCase, mock

import grpc
from replog import Client, ReplogError, aio, put

ENDPOINTS, VARIANT = sys.argv[1:]
READERS = 20  # more than share the first connection
raises = TestCase().assertRaises


def with_threads():
    with Client(ENDPOINTS, timeout=20) as client:
        log = client.log(client.create_log("threads").name)
        log.create_consumer("jobs", shared=True)
        readers, seqs = [log.read(follow=True) for _ in range(READERS)], []
        for _ in range(2):
            seqs.append(log.append(put("k", "")).first_seq)
            assert [next(reader).seq for reader in readers] == seqs[-1:] * READERS
        assert [record.seq for record in log.read()] == seqs
        with raises(ReplogError) as caught:
            client.log("none").scan()
        assert caught.exception.cause == "no-log", caught.exception
        with log.work("jobs") as worker:
            worker.poll(20).done()
        assert not any(reader.poll(0) for reader in readers)  # the end cancels waiting calls


async def with_aio(name="aio"):
    async with aio.Client(ENDPOINTS, timeout=20) as client:
        log = client.log((await client.create_log(name)).name)
        await log.create_consumer("jobs", shared=True)
        readers, seqs = [await log.read(follow=True) for _ in range(READERS)], []
        for _ in range(2):
            seqs.append((await log.append(put("k", ""))).first_seq)
            assert [(await anext(reader)).seq for reader in readers] == seqs[-1:] * READERS
        assert [record.seq async for record in await log.read()] == seqs
        with raises(ReplogError) as caught:
            await client.log("none").scan()
        assert caught.exception.cause == "no-log", caught.exception
        async with log.work("jobs") as worker:
            await (await worker.poll(20)).done()
        assert not any([await reader.poll(0) for reader in readers])


def plain():
    with_threads()
    asyncio.run(with_aio())


def with_interceptor(interceptor):
    connect = grpc.insecure_channel
    grpc.insecure_channel = lambda *args: grpc.intercept_channel(connect(*args), interceptor)
    plain()


def generators():
    class LikeOpenTelemetry(grpc.UnaryStreamClientInterceptor):
        def intercept_unary_stream(self, continuation, *args):
            yield from continuation(*args)

    with_interceptor(LikeOpenTelemetry())


def opaque_calls():
    class PublicCall:
        def __init__(self, call):
            vars(self).update({name: getattr(call, name) for name in dir(call) if name[0] != "_"})

        def __next__(self):
            return self.next()

    class Hider(grpc.UnaryStreamClientInterceptor, grpc.StreamStreamClientInterceptor):
        def intercept_unary_stream(self, continuation, *args):
            return PublicCall(continuation(*args))

        intercept_stream_stream = intercept_unary_stream

    with_interceptor(Hider())


def no_private_module():
    with mock.patch("replog._streams.grpc", types.SimpleNamespace(
            RpcError=grpc.RpcError, __version__=grpc.__version__)):
        plain()


def renamed_poller():
    """The harmless errors of several loops reach their handlers."""
    async def work(name):
        asyncio.get_running_loop().set_exception_handler(lambda *_: None)
        await with_aio(name)

    with mock.patch("replog._loop.POLLER", "another name"), ThreadPoolExecutor() as threads:
        list(threads.map(asyncio.run, map(work, "abc")))


def opentelemetry():
    from opentelemetry import trace
    from opentelemetry.instrumentation.grpc import GrpcAioInstrumentorClient, GrpcInstrumentorClient
    from opentelemetry.sdk.trace import TracerProvider

    provider, spans = TracerProvider(), mock.Mock()
    provider.add_span_processor(spans)
    trace.set_tracer_provider(provider)
    GrpcInstrumentorClient().instrument()
    GrpcAioInstrumentorClient().instrument()
    plain()
    names = [call.args[0].name for call in spans.on_start.call_args_list]
    assert names.count("/replog.v1.Logs/Read") > 2 * READERS, names


globals()[VARIANT]()
