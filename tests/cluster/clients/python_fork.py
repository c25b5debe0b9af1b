"""Forks a process that uses client/python. Arguments: ENDPOINTS SCENARIO."""

import contextlib
import ctypes
import gc
import multiprocessing
import os
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from unittest import mock

import grpc
from replog import Client, ReplogError, put

ENDPOINTS, SCENARIO = sys.argv[1:]


def is_child():
    """Forks. The parent waits for the child, which must end with status 0."""
    if pid := os.fork():
        assert os.waitpid(pid, 0)[1] == 0, "the child has failed"
        return False
    signal.alarm(60)
    return True


def refused(advice, call, *args):
    try:
        call(*args)
    except ReplogError as error:
        assert error.status == "FAILED_PRECONDITION" and advice in error.text, error
        return error
    raise AssertionError(f"{call} has succeeded")


def append(key):
    with Client(ENDPOINTS, timeout=600) as client:
        seq = client.append(put(key, "")).first_seq
        assert client.get(key).seq == seq


@mock.patch("replog._commits.FIRST_S", 600)  # so only the child could store the position
def inherited():
    """The child uses all objects of the parent, and ends them in every way."""
    with Client(ENDPOINTS, timeout=600) as client, Client("127.0.0.1:1", timeout=600) as down:
        for i in range(20):  # more than gRPC buffers, so that the scan stays open
            client.append(put(f"large/{i:02}", bytes(1 << 20)))
        client.create_consumer("c")
        before = client.list_consumers()
        pending = down.submit(put("k", ""))
        pending.add_done_callback(lambda _, parent=os.getpid(): os.getpid() == parent or os.abort())
        producer = down.producer(timeout=600)
        for _ in range(2):  # the second record leaves a batch open
            producer.send("k", "", lambda *_, pid=os.getpid(): os.getpid() == pid or os.abort())
            time.sleep(0.05)
        with client.scan("l") as scan, client.read(consumer="c", prefix="l", follow=True) as reader:
            next(reader)
            reader.commit()
            if is_child():
                for call in ((client.append, put("child", "")), (client.submit, put("child", "")),
                             (client.get, "k"), (client.flush,), (client.session,), (client.scan,),
                             (client.read,), (client.list_consumers,), (next, reader),
                             (client.create_consumer, "d"), (client.delete_consumer, "c"),
                             (client.commit_position, "c", 1), (reader.poll, 1), (reader.commit,),
                             (next, scan), (producer.send, "child", ""), (producer.flush,),
                             (client.producer,), (reader.poll_batch, 1, 1)):
                    assert refused("after the fork", *call).outcome == "not-applied"
                assert refused("after the fork", pending.result).outcome == "unknown"
                refused("spawn", append, "child")
                producer.close()
                del scan, reader, call
                gc.collect()
                sys.exit(0)
            assert client.list_consumers() == before
            assert len(list(scan)) == 20  # it would not survive a new connection
            assert next(reader).key == b"large/01"
        seq = client.append(put("parent", "")).first_seq
        assert client.get("parent").seq == seq and client.get("child") is None
        down.close()
        assert pending.exception().status == "CANCELLED"


def in_c():
    """Python's hooks do not run, as in uWSGI. The second round is like a system without Linux."""
    for patch in (contextlib.nullcontext(), mock.patch("replog._fork._known_pid", None)):
        with patch, Client(ENDPOINTS) as client:
            if pid := ctypes.PyDLL(None).fork():
                assert os.waitpid(pid, 0)[1] == 0, "the child has failed"
                continue
            signal.alarm(60)
            refused("after the fork", client.submit, put("child", ""))
            Client(ENDPOINTS).flush()
            refused("after the fork", client.submit, put("child", ""))
            os._exit(0)


def polled_sockets():
    """Returns the inodes of the sockets in the epoll descriptors of this process."""
    sockets, polled = set(), set()
    for fd in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            sockets.update(re.findall(r"socket:\[(\d+)", os.readlink(f"/proc/self/fd/{fd}")))
            info = Path("/proc/self/fdinfo", fd).read_text()
            polled.update(str(int(inode, 16)) for inode in re.findall(r"tfd:.* ino:(\w+)", info))
    return sockets & polled


def reconnecting():
    """A timer of gRPC connects again in the child. The parent must get no event of that socket."""
    with Client(ENDPOINTS, timeout=600) as client, Client("127.0.0.1:1", timeout=600) as down:
        client.append(put("k", ""))
        pending = down.submit(put("k", ""))
        time.sleep(0.3)
        of_parent = polled_sockets()
        if is_child():
            time.sleep(2)
            has_timers = len(os.listdir("/proc/self/task")) > 1  # later versions start no thread
            assert has_timers or not grpc.__version__.startswith("1.51.")
            os._exit(has_timers and len(of_parent & polled_sockets()))
        assert of_parent and client.get("k")
        down.close()
        assert pending.exception().status == "CANCELLED"


def unused():
    """A pre-forking server has created a client, and not connected."""
    with Client(ENDPOINTS, timeout=600) as client:
        if is_child():
            refused("after the fork", client.get, "k")
            append("child")
            sys.exit(0)
        assert client.get("child")


def closed():
    """The parent has closed its clients, and still has their objects."""
    for _ in range(10):
        with Client(ENDPOINTS, timeout=600) as client:
            reader = client.read(client.append(put("k", "")).first_seq, follow=True)
            assert next(reader) and not reader.poll(0.01)
        with multiprocessing.get_context("fork").Pool(2) as pool:
            pool.map_async(append, "ab").get(60)


def pool():
    """Errors reach the parent of a pool, and their advice works."""
    with Client(ENDPOINTS, timeout=600) as client:
        client.append(put("k", ""))
        with multiprocessing.get_context("fork").Pool(1) as workers:
            refused("spawn", workers.apply_async(append, ["forked"]).get, 60)
        with multiprocessing.get_context("spawn").Pool(1) as workers:
            workers.apply_async(append, ["spawned"]).get(60)
        assert client.get("spawned") and not client.get("forked")


def every_way():
    """Each way to start a process returns while a client is connected."""
    signal.alarm(30)
    with Client(ENDPOINTS, timeout=600) as client:
        client.append(put("k", ""))
        subprocess.run(["true"], check=True)
        subprocess.run(["true"], check=True, preexec_fn=os.getpid)
        child = multiprocessing.get_context("fork").Process()
        child.start()
        child.join()
        if is_child():
            refused("spawn", append, "child")
            os._exit(0)
        assert child.exitcode == 0 and client.get("k")


def unknown_grpc():
    """The client finds neither the threads nor the descriptors of gRPC."""
    with mock.patch.multiple("replog._fork", GRPC_THREADS=(), _find_epolls=list):
        every_way()
    with mock.patch("os.listdir", side_effect=FileNotFoundError):  # there is no /proc
        every_way()


def other_library():
    """Other code of the parent uses gRPC."""
    with grpc.insecure_channel(ENDPOINTS) as channel:
        channel.unary_unary("/replog.v1.Log/Status")(b"", 60)
        time.sleep(0.1)
        if is_child():
            refused("spawn", append, "child")
            os._exit(0)  # the channel is not safe in a child


def busy():
    """Other threads of the parent use a client, and open further ones, while it forks."""
    def appends():
        while not is_done.wait(0.01):
            client.append(put("k", ""))

    def opens():
        while not is_done.is_set():
            with Client(f"localhost:1,{ENDPOINTS}", timeout=600) as other:
                other.get("k")

    is_done = threading.Event()
    with Client(ENDPOINTS, timeout=600) as client:
        threads = [threading.Thread(target=work) for work in (appends, appends, opens, opens)]
        for thread in threads:
            thread.start()
        for _ in range(200):
            if is_child():
                os._exit(0)
        are_alive = all(thread.is_alive() for thread in threads)
        is_done.set()
        for thread in threads:
            thread.join()
    assert are_alive


if __name__ == "__main__":
    globals()[SCENARIO]()
