"""Tests the sources of credentials and settings for S3. Each is a file or a mock on loopback."""

import datetime
import json
import os
import pathlib
import re
import threading
import time
import urllib.parse
from typing import Any

from archives import archiving, restored
from harness import Test, check, equal, wait
from s3_driver import Store
from s3_mock import KEY_ID, REGION, SECRET, MockS3, Request, error, isolate, signature

KEYS = f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n"
ROLES = "/latest/meta-data/iam/security-credentials/"


class Cloud:
    """S3, and an issuer for all kinds of credentials. A session token names its source."""

    def __init__(self, t: Test) -> None:
        isolate(t)
        self.t, self.s3, self.issuer = t, MockS3(), MockS3()
        self.life_s, self.issuer.fault = 3600, self.issue
        os.environ.update(AWS_REGION=REGION, AWS_ENDPOINT_URL_STS=self.issuer.endpoint,
                          AWS_EC2_METADATA_SERVICE_ENDPOINT=self.issuer.endpoint)
        del os.environ["AWS_EC2_METADATA_DISABLED"]

    def fields(self, **token: str) -> dict[str, str]:
        end = datetime.datetime.fromtimestamp(time.time() + self.life_s, datetime.timezone.utc)
        return {"AccessKeyId": KEY_ID, "SecretAccessKey": SECRET, "Expiration": end.isoformat(),
                **token}

    def issue(self, r: Request) -> Any:
        if r.command == "POST":
            return self.assume(r)
        if r.command == "PUT" and r.headers["X-aws-ec2-metadata-token-ttl-seconds"]:
            return 200, b"instance", {}
        if r.place == ROLES:
            return 200, b"role\n", {}
        header = {"/keys": "Authorization", ROLES + "role": "X-aws-ec2-metadata-token"}[r.place]
        return 200, json.dumps(self.fields(Token=r.headers[header])).encode(), {}

    def assume(self, r: Request) -> Any:
        form = dict(urllib.parse.parse_qsl(r.body.decode()))
        source = form.get("WebIdentityToken")
        if form["Action"] == "AssumeRole":
            scope, names, got = re.findall(r"(?:ID/|Headers=|Signature=)([^,]+)",
                                           r.headers["Authorization"])
            if "/sts/" not in scope or got != signature(r, SECRET, scope, names):
                return error(403, "SignatureDoesNotMatch")
            source = r.headers.get("x-amz-security-token", "keys")
        fields = self.fields(SessionToken=f"{source},{form['RoleArn']}{form.get('ExternalId', '')}")
        inner = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        return 200, f"<Response><Credentials>{inner}</Credentials></Response>".encode(), {}

    def write(self, name: str, text: str) -> str:
        path = pathlib.Path(self.t.dir, ".aws", name)
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        return str(path)

    def add_container(self) -> None:
        os.environ.update(AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{self.issuer.endpoint}/keys",
                          AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=self.write("pod", "pod\n"))
        self.s3.token = "pod"

    def store(self, credentials: str = "") -> Store:
        return Store(self.t, self.s3.location, credentials)

    def uses(self, token: str | None, credentials: str = "") -> None:
        self.s3.token = token
        store = self.store(credentials)
        store.ok()
        store.stop()


def test_each_source_precedes_the_later_ones(t: Test) -> None:
    c = Cloud(t)
    c.store().fails("there are no credentials")
    equal(c.issuer.requests, [], "requests for the role of the instance")
    c.add_container()
    c.uses("pod")
    c.write("config", config := f"[default]\n{KEYS}aws_session_token = config\n")
    c.uses("config")
    output = c.write("a b", json.dumps({"Version": 1, **c.fields(SessionToken="process")}))
    c.write("config", config := f'{config}credential_process = "cat" "{output}"\n')
    c.uses("process")
    os.environ.update(AWS_WEB_IDENTITY_TOKEN_FILE=c.write("web", "a+b" * 2000), AWS_ROLE_ARN="web")
    c.uses("a+b" * 2000 + ",web")
    c.write("config", f"{config}role_arn = role\nsource_profile = default\n")
    c.uses("config,role")
    c.write("credentials", f"[default]\n{KEYS}")
    c.uses(None)
    os.environ.update(AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET,
                      AWS_SECURITY_TOKEN="variable")
    c.uses("variable")
    c.uses("named", c.write("named", f"[default]\n{KEYS}aws_security_token = named\n"))
    c.store(c.write("named", "[default]\n")).fails("lacks aws_access_key_id")
    c.uses("instance", c.write("named", "[default]\ncredential_source = Ec2InstanceMetadata\n"))


def test_a_cluster_runs_and_is_restored_with_a_chain_of_roles(t: Test) -> None:
    c = Cloud(t)
    c.add_container()
    c.write("config", "[default]\nrole_arn = b\nexternal_id = +\nsource_profile = first\n"
            "[profile first]\nrole_arn = a\ncredential_source = EcsContainer\n")
    c.s3.token = "pod,a,b+"
    cluster = archiving(t, where := ["--archive", c.s3.location])
    equal(len(c.issuer.requests), 3, "requests for credentials")
    equal(restored(t, where, "restored").lines(), cluster.lines(), "the records")


def test_a_bad_source_is_named_and_no_other_replaces_it(t: Test) -> None:
    c = Cloud(t)
    c.add_container()
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    c.issuer.fault = lambda _: error(400, "InvalidIdentityToken")
    store, web = c.store(), "role_arn = r\nweb_identity_token_file = "
    for lines, words in (("sso_session = s", "needs a login"), ("role_arn = r", "role_arn needs"),
                         ("role_arn = r\nsource_profile = default", "a loop"),
                         ("role_arn = r\nsource_profile = other", "[other]"),
                         ("aws_access_key_id = i", "lacks"), (f"{KEYS}  wrapped", "config:4"),
                         ("credential_source = x", "must be Environment"),
                         ("credential_source = Ec2InstanceMetadata", "DISABLED forbids"),
                         (f"credential_process = echo {SECRET}", "malformed"),
                         ("credential_process = echo '{\"Version\": 2}'", "unknown Version"),
                         ("credential_process = exit 3", "exit status 3"),
                         ("credential_process = yes", "64 KiB"),
                         (f"{web}{t.dir}/none", "cannot read the token"),
                         (web + c.write("lines", "a\nb"), "one line"),
                         (web + c.write("web", SECRET), "HTTP 400 InvalidIdentityToken")):
        c.write("config", f"[default]\n{lines}\n")
        store.fails(words)
    equal((len(c.issuer.requests), c.s3.requests), (1, []), "requests")


def test_profiles_have_any_name_and_keep_their_tokens_apart(t: Test) -> None:
    c = Cloud(t)
    c.write("credentials", f"[default]\n{KEYS}aws_session_token = old\n[default]\n{KEYS}"
            "[c:d]\naws_session_token = other\n")
    c.uses(None)
    c.s3.key_id = "tenant:user@site"
    for name in ("a b", "a:b", "long" * 30):
        os.environ["AWS_PROFILE"] = name
        c.store().fails("AWS_PROFILE")
        c.write("config", f'[profile "{name}"]\nother = a\n  b\nsqs =\n  role_arn = r\n'
                + KEYS.replace(KEY_ID, c.s3.key_id))
        c.uses(None)


def test_aws_default_profile_replaces_no_working_profile(t: Test) -> None:
    c = Cloud(t)
    os.environ["AWS_DEFAULT_PROFILE"] = "fallback"
    c.store().fails("[fallback]")
    sections = ""
    for name in ("fallback", "default", "chosen"):
        sections += f"[{name}]\n{KEYS}aws_session_token = {name}\n"
        c.write("credentials", sections)
        if name == "chosen":
            os.environ["AWS_PROFILE"] = name
        c.uses(name)


def test_the_configuration_names_region_endpoint_and_style(t: Test) -> None:
    c = Cloud(t)
    del os.environ["AWS_REGION"]
    os.environ["https_proxy"] = c.issuer.endpoint  # keeps a wrong request on this machine
    store = Store(t, "s3://acme/replog", keys := c.write("keys", f"[default]\n{KEYS}"))
    host, virtual = f"s3.localhost:{c.s3.port}", "s3 =\n  addressing_style = virtual\n"
    for lines, wanted in (
            (f"endpoint_url = http://{host}", host),
            (f"{virtual}endpoint_url = {c.s3.endpoint}", c.s3.endpoint[7:]),
            (f"endpoint_url = {c.issuer.endpoint}\nservices = own\n{virtual}"
             f"[services own]\ns3 =\n  endpoint_url = http://{host}/", f"acme.{host}")):
        c.write("config", f"[default]\nregion = {REGION}\n{lines}\n")
        store.ok()
        store.ok("list f", "a,")
        equal(c.s3.requests[-1].headers["Host"], wanted, "the host")
    Store(t, f"http://{host}/acme", keys).ok()
    equal(c.s3.requests[-1].headers["Host"], host, "the host of a location with a scheme")
    Store(t, f"http://acme.{host}/replog", keys).fails("addressing_style = virtual", "list f")


def test_a_configuration_for_other_programs_does_not_disturb_fixed_keys(t: Test) -> None:
    c = Cloud(t)
    del os.environ["AWS_REGION"]
    c.s3.region = "us-east-1"
    c.write("credentials", f"[default]\n{KEYS}")
    for line in ("malformed", "sso_session = s",
                 f"endpoint_url = {c.issuer.endpoint}"):
        c.write("config", f"[default]\n{line}\n")
        c.uses(None)
    c.write("config", "[default]\nregion = eu-north-1\n")
    c.store().fails("set AWS_REGION=us-east-1", "list f")


def test_a_renewal_precedes_the_expiry_and_delays_only_one_call(t: Test) -> None:
    c, goes_on = Cloud(t), threading.Event()
    c.add_container()
    c.life_s, store = 10, c.store()
    for _ in range(16):
        store.begin("list f")
    equal({store.result() for _ in range(16)}, {("OK", "")}, "concurrent calls")
    equal(len(c.issuer.requests), 1, "requests for credentials")
    c.issuer.fault = lambda _: goes_on.wait() and (403, b'{"code": "Outage"}', {})
    time.sleep(5.1)
    store.begin("put f/a x")
    wait(lambda: len(c.issuer.requests) == 2, 3, "the renewal")
    store.ok()
    goes_on.set()
    equal(store.result(), ("OK", ""), "the call whose renewal has failed")
    time.sleep(5)
    store.fails("container endpoint: HTTP 403 Outage")
    c.life_s, c.issuer.fault = 3600, c.issue
    time.sleep(1.1)
    store.ok()
    c.write("pod", "new")
    c.s3.token = "new"
    store.fails("ExpiredToken")
    time.sleep(1.1)
    store.ok()


def test_a_stop_waits_for_no_source(t: Test) -> None:
    c = Cloud(t)
    c.add_container()
    c.issuer.fault = lambda _: time.sleep(100)
    for line in ("", "credential_process = sleep 100"):
        c.write("config", f"[default]\n{line}\n")
        store = c.store()
        for _ in range(8):
            store.begin("list f")
        time.sleep(1)
        store.stop()
        check("no credentials from" in store.result()[1], "the source was interrupted")
