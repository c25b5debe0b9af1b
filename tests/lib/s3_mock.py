"""An S3 service in memory, on loopback, which a test can make fail. It checks each signature."""

import copy
import email.utils
import hashlib
import hmac
import http.server
import os
import re
import threading
import time
import urllib.parse

from harness import Test, free_port

KEY_ID, SECRET, REGION, BUCKET = "KEY_ID", "SECRET_KEY", "eu-west-1", "acme"


def isolate(t: Test) -> None:
    """Hides the credentials, settings and proxies of the user from the programs of a test."""
    for name in list(os.environ):
        if name.startswith("AWS_") or name.lower().endswith("_proxy"):
            del os.environ[name]
    os.environ.update(HOME=t.dir, AWS_EC2_METADATA_DISABLED="true")


def error(status, code, **headers):
    """Returns a reply. Like that of S3, its message has the credentials."""
    return status, (f"<Error><Code>{code}</Code><Message>{KEY_ID} {SECRET}</Message></Error>"
                    .encode()), {name.replace("_", "-"): value for name, value in headers.items()}


def signature(request, secret, scope, names):
    """Returns the signature of version 4."""
    def quote(text):
        return urllib.parse.quote(text, safe="")

    query = "&".join(f"{quote(k)}={quote(v)}" for k, v in sorted(request.query.items()))
    headers = "".join(f"{name}:{request.headers[name]}\n" for name in names.split(";"))
    canonical = "\n".join((request.command, request.place, query, headers, names,
                           hashlib.sha256(request.body).hexdigest()))
    key = f"AWS4{secret}".encode()
    for part in (*scope.split("/"), "\n".join((
            "AWS4-HMAC-SHA256", request.headers["x-amz-date"], scope,
            hashlib.sha256(canonical.encode()).hexdigest()))):
        key = hmac.digest(key, part.encode(), "sha256")
    return key.hex()


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        mock = self.server.mock
        self.place, _, query = self.path.partition("?")
        self.query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        host = re.match(r"(\w+)\.s3\.localhost", self.headers["Host"])
        path = host[1] + self.place if host else self.place[1:]
        self.bucket, _, self.key = urllib.parse.unquote(path).partition("/")
        mock.requests.append(copy.copy(self))  # the handler serves a whole connection
        status, body, headers = mock.fault(self) or mock.refusal(self) or mock.reply(self)
        self.send_response_only(status)
        for name, value in {"Content-Length": len(body), **headers,
                            "Date": email.utils.formatdate(time.time() + mock.ahead_s)}.items():
            if value is not None:
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = do_POST = serve


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, request, client_address):
        """Ignores the connections of members that were killed."""


class MockS3:
    """`fault` gets each request, and returns None or a reply."""

    def __init__(self, objects=None):
        self.objects = {} if objects is None else objects
        self.requests = []
        self.fault = lambda request: None
        self.secret, self.token, self.ahead_s, self.page_keys = SECRET, None, 0, 1000
        self.key_id, self.region = KEY_ID, REGION
        self.port = free_port()
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self.location = f"{self.endpoint}/{BUCKET}/replog"
        server = Server(("127.0.0.1", self.port), Request)
        server.mock = self
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def keys(self, part=""):
        return sorted(key for key in list(self.objects) if part in key)

    def refusal(self, request):
        key_id, scope, names, got = re.fullmatch(
            r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), SignedHeaders=(\S+), Signature=(\w+)",
            request.headers["Authorization"]).groups()
        if scope.split("/")[1] != self.region:
            return error(400, "AuthorizationHeaderMalformed", x_amz_bucket_region=self.region)
        if abs(self.ahead_s) > 900:
            return error(403, "RequestTimeTooSkewed")
        if (key_id, got) != (self.key_id, signature(request, self.secret, scope, names)):
            return error(403, "SignatureDoesNotMatch")
        if request.headers["x-amz-security-token"] != self.token:
            return error(400, "ExpiredToken")
        return None if request.bucket == BUCKET else error(404, "NoSuchBucket")

    def page(self, query):
        """A listing with several pages begins with an empty one."""
        token = query.get("continuation-token")
        after = bytes.fromhex(token[2:]).decode() if token else query.get("start-after", "")
        keys = [k for k in self.keys() if k.startswith(query["prefix"]) and k > after]
        shown = keys[:self.page_keys] if token or len(keys) <= self.page_keys else []
        more = (f"<IsTruncated>true</IsTruncated><NextContinuationToken>+/"
                f"{[after, *shown][-1].encode().hex()}</NextContinuationToken>")
        contents = "".join(f"<Contents><Key>{key}</Key></Contents>" for key in shown)
        return f"<ListBucketResult>{more * (shown != keys)}{contents}</ListBucketResult>".encode()

    def reply(self, request):
        key = request.key
        if request.command == "PUT":
            self.objects[key] = request.body
            return 200, b"", {}
        if request.command == "DELETE":
            self.objects.pop(key, None)
            return 204, b"", {}
        if not key:
            return 200, self.page(request.query), {}
        if (content := self.objects.get(key)) is None:
            return error(404, "NoSuchKey")
        if not request.headers["Range"]:
            return 200, content, {}
        first, last = map(int, re.findall(r"\d+", request.headers["Range"]))
        if first >= len(content):
            return error(416, "InvalidRange")
        part = content[first:last + 1]
        return 206, part, {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(content)}"}
