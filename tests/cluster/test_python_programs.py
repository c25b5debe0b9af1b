"""Tests client/python where real programs meet it: installation, exit, proxies and gunicorn."""

import contextlib
import os
import re
import shutil
import signal
import socket
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path

from client_driver import Driver
from documents import blocks_of, commands_of
from harness import Test, check, equal, free_port, needs, spawn, wait
from npm import CLIENTS
from python_client import MODULE, PYTHON

README = "client/python/README.md"


def test_the_module_installs_in_every_way(t: Test) -> None:
    needs(shutil.which("git"), "no git")
    clone, dist = Path(t.dir, "clone"), Path(t.dir, "dist")
    source = shutil.copytree(MODULE, clone / "client/python")
    for command in ("init", "add .", "-c user.name=t -c user.email=t@example.org commit -m t"):
        t.run("git", *command.split(), cwd=clone).ok()
    offline = ["--no-index", "--no-build-isolation", "--no-cache-dir"]
    t.run(sys.executable, "-c", f"import setuptools.build_meta as m; m.build_sdist('{dist}')",
          cwd=source).ok()
    t.run(sys.executable, "-m", "pip", "wheel", *offline, "--no-deps", "-w", dist, source).ok()
    t.run("git", "clean", "-fdx", cwd=clone).ok()
    program = Path(t.dir, "first.py")
    program.write_text(blocks_of(README, "python")[0])
    for way, package in (("wheel", *dist.glob("*.whl")), ("sdist", *dist.glob("*.tar.gz")),
                         ("git", f"git+file://{clone}#subdirectory=client/python"),
                         ("path", source)):
        venv = Path(t.dir, f"venv-{way}")
        t.run(sys.executable, "-m", "venv", "--system-site-packages", "--without-pip", venv).ok()
        t.run(venv / "bin/python", "-m", "pip", "install", *offline, package, cwd=t.dir).ok()
        equal(sorted(f.name for f in venv.glob("lib/*/*/replog/*") if f.is_file()),
              sorted(f.name for f in source.glob("replog/*") if f.is_file()), f"files from {way}")
        output = t.run(venv / "bin/python", "-I", program, t.cluster(1, name=way).endpoints).ok()
        equal(output.out, b"1\n", f"the output with the module from {way}")


def test_an_exit_delivers_submitted_appends(t: Test) -> None:
    c = t.cluster(1)
    for scenario in ("dropped", "exit_in_with", "thread", "handler", "process", "forked"):
        ended = t.run(*PYTHON, CLIENTS / "python_exit.py", c.endpoints, scenario, 60).ok()
        equal([r["key"] for r in c.read("--prefix", scenario)],
              [f"{scenario}/{n}" for n in range(100)], "the log")
        check("replog:" not in ended.text, ended)


def test_an_exit_reports_lost_appends_once(t: Test) -> None:
    nowhere = f"127.0.0.1:{free_port()}"

    def lose(scenario: str) -> None:
        ended = t.run(*PYTHON, CLIENTS / "python_exit.py", nowhere, scenario, 1)
        equal(ended.rc, 120, str(ended))
        equal(re.findall(r"unhandled error: (\d+) appends", ended.text), ["100"], str(ended))
        # The appends of a parent may expire before its end, while it waits for its child.
        at_end = re.findall(r"replog: (\d+) submitted .* lost", ended.text)
        check(len(at_end) <= 1 if scenario == "forked" else at_end == ["100"], ended)
        check("Traceback" not in ended.text, ended)

    with ThreadPoolExecutor(2) as threads:
        list(threads.map(lose, ("dropped", "forked", "cancelled_loop", "stopped_loop")))


@contextlib.contextmanager
def web_proxy(answer: bytes) -> Iterator[str]:
    """Yields the address of a proxy that gives one answer to each CONNECT, and forwards nothing."""
    def serve() -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as connections:
            while True:
                connection = connections.enter_context(listener.accept()[0])
                with contextlib.suppress(ConnectionError):
                    connection.recv(4096)
                    connection.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def test_errors_name_a_proxy_of_the_environment_but_not_its_password(t: Test) -> None:
    c = t.cluster(1)

    def errors(language: str, timeout_ms: int | None, **variables: str) -> list[str]:
        for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
            del os.environ[name]
        os.environ.update(variables)
        client = Driver(t, language, c.endpoints, timeout_ms=timeout_ms)
        lines = []
        for command in (("consumers",), ("scan", b"none")):
            client.send(*command)
            lines.append(client.receive()[1])
        client.call("submit", ("put", b"k", b""))
        lines += client.call("results")[0]
        client.close()
        return [" ".join(map(str, line)) for line in lines if line[0] in ("error", "failed")]

    with web_proxy(b"HTTP/1.1 403 Forbidden\r\n\r\n") as refusing, web_proxy(b"") as silent:
        for language, variable, proxy in (("python", "https_proxy", refusing),
                                          ("aio", "http_proxy", refusing),
                                          ("python", "grpc_proxy", silent)):
            found = errors(language, 200, **{variable: f"http://ann:s3cret@{proxy}"})
            equal([all(word in text for word in (variable, proxy, "127.0.0.1 to no_proxy"))
                   and "s3cret" not in text for text in found], [True] * 3, str(found))
        url = f"http://ann:s3cret@{refusing}"
        equal(errors("python", None, http_proxy=url, no_proxy="a,127.0.0.1"), [], "the advice")
        equal(errors("python", None, http_proxy=f"ann_s3cret@{refusing}"), [], "no scheme")
        c[1].stop()
        found = errors("python", 200, http_proxy=url, no_proxy="127.0.0.1")
        check(len(found) == 3 and "proxy" not in str(found), f"without a member: {found}")
    check("s3cret" not in Path(t.dir, "driver.err").read_text(), "stderr has the password")


def test_the_recipe_for_gunicorn_works(t: Test) -> None:
    needs(shutil.which("gunicorn"), "no gunicorn")
    c, port = t.cluster(1), free_port()
    [app] = [block for block in blocks_of(README, "python") if "app.py" in block]
    Path(t.dir, "app.py").write_text(app)
    [command] = commands_of(README, "Processes")
    log = Path(t.dir, "gunicorn.log")
    with log.open("wb") as errors:
        server = spawn(command.replace(":8000", f":{port}").split(), cwd=t.dir, stderr=errors,
                       env={**os.environ, "PYTHONPATH": MODULE, "REPLOG_ENDPOINTS": c.endpoints})

    def visit(n: int) -> tuple[int, str]:
        with contextlib.closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request("GET", f"/{n}")
            return int(connection.getresponse().read()), f"/{n}"

    def wait_for_workers(n: int) -> None:
        wait(lambda: log.read_text().count("Booting worker") >= n, 20, "the workers start")

    try:
        wait_for_workers(2)
        with ThreadPoolExecutor(8) as threads:
            visits = list(threads.map(visit, range(40)))
            server.send_signal(signal.SIGHUP)  # forks new workers
            wait_for_workers(4)
            visits += threads.map(visit, range(40, 80))
    finally:
        server.terminate()
        status = server.wait(60)
    equal([(r["seq"], r["value"]) for r in c.read("--prefix", "visit")], sorted(visits), "the log")
    check(status == 0 and not re.search("Traceback|CRITICAL|replog:", log.read_text()),
          log.read_text())
