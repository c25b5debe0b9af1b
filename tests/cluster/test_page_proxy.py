"""Tests the status page behind a reverse proxy, with TLS on both of its sides."""

import contextlib
import http.server
import re
import ssl
import threading
import urllib.request

from browser import browser
from certificates import Certificates
from harness import check, equal, wait
from kafka_clusters import kafka_cluster


@contextlib.contextmanager
def tls_proxy(node, keys, faults):
    """Serves the page below a prefix, and returns its URL. `faults` maps the name of a file to
    "hang", "login" or "redirect"."""
    inner = ssl.create_default_context(cafile=keys.path("ca.crt"))
    ended = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self, status, headers, body=b""):
            self.send_response_only(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self):
            path = self.path.removeprefix("/ops/replog")
            fault = faults.get(path[1:].partition("?")[0])
            if fault == "hang":
                ended.wait(10)
            elif fault == "login":
                self.answer(200, {"Content-Type": "text/html"}, b"<html>Log in</html>")
            elif fault == "redirect":  # to another origin of this proxy
                self.answer(302, {"Location": f"https://localhost:{server.server_port}/login"})
            else:
                with urllib.request.urlopen(f"https://127.0.0.1:{node.http_port}{path}",
                                            timeout=20, context=inner) as reply:
                    self.answer(200, reply.headers, reply.read())

    outer = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    outer.load_cert_chain(keys.path("127.0.0.1.crt"), keys.path("127.0.0.1.key"))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = outer.wrap_socket(server.socket, server_side=True,
                                          do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}/ops/replog/"
        finally:
            ended.set()
            server.shutdown()


def test_the_page_works_behind_a_proxy_and_explains_its_faults(t):
    keys, faults = Certificates(t).for_cluster(), {}
    c = kafka_cluster(t, 1, ["--http-log-names", "on"], http=True, tls=keys)
    c.cli("log", "create", "orders").ok()
    with tls_proxy(c[1], keys, faults) as address, browser(t, address) as page:
        page.shows("#logs", "orders")
        page.click("#logs .name")
        page.shows("#title", "orders")

        faults["inventory.json"] = "hang"
        page.shows("#outdated", "not up to date")
        check("old" in page.script("return getComputedStyle(source, '::after').content"), "header")
        page.click("#back")
        page.shows("#logs", "orders")
        page.check_layout("outdated")
        for fault in ("login", "redirect"):
            faults.clear()
            wait(lambda: not page.text("#outdated") and "live" in page.text("#source"), 15, "live")
            faults["status.json"] = fault
            page.shows("#health", "A proxy has answered instead of the member")
        faults.clear()
        page.shows("#source", "live")
        equal([line for line in page.console() if not re.search(r"\.json|/login", line)], [],
              "errors other than failed requests")
