#!/usr/bin/env python3
"""Runs MinIO, SeaweedFS, rclone and moto on loopback. They are installed into the cache of the
tests: moto by pip, and the others by micromamba from conda-forge.

usage: tests/lib/s3_servers.py      installs them in advance
"""

import base64
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
from typing import Any

from harness import Skip, free_port, needs, spawn, wait
from npm import CACHE, cached
from s3_mock import BUCKET, KEY_ID, REGION, SECRET

PACKAGES = {"minio": "minio-server", "weed": "seaweedfs", "rclone": "rclone"}
SERVERS = [*PACKAGES, "moto"]


def install(name, directory):
    needs(shutil.which("micromamba"), f"neither {name} nor micromamba")
    done = subprocess.run(["micromamba", "create", "-y", "-p", directory / "env", "-c",
                           "conda-forge", PACKAGES[name]], capture_output=True, text=True,
                          timeout=600, check=False)
    needs(done.returncode == 0, f"micromamba cannot install {name}: {done.stderr[-200:]!r}")
    shutil.copy(directory / "env/bin" / name, directory)
    shutil.rmtree(directory / "env")


def install_moto(directory: pathlib.Path) -> None:
    done = subprocess.run([sys.executable, "-m", "pip", "install", "--no-compile", "--target",
                           str(directory), "moto[s3]>=5,<6", "flask", "flask-cors"],
                          capture_output=True, text=True, timeout=600, check=False)
    needs(done.returncode == 0, f"pip cannot install moto: {done.stderr[-200:]!r}")
    script = directory / "serve"
    script.write_text(f"#!{sys.executable}\nfrom moto.server import main\nmain()\n")
    script.chmod(0o755)


def program(name):
    if name == "moto":
        return str(cached(CACHE, [], install_moto, f"moto-{sys.version_info.minor}") / "serve")
    found = name != "rclone" and shutil.which(name)  # that of Debian cannot serve S3
    return found or str(cached(CACHE, [], lambda d: install(name, d), name) / name)


def request(url, *options, content=""):
    """Returns the command for a signed request."""
    data = content.encode()
    if content:
        options += ("--data-binary", content, "--header", "Content-Type: text/xml", "--header",
                    f"Content-MD5: {base64.b64encode(hashlib.md5(data).digest()).decode()}")
    return ["curl", "--fail", "--silent", "--show-error", "--aws-sigv4", f"aws:amz:{REGION}:s3",
            "--user", f"{KEY_ID}:{SECRET}",
            "--header", f"x-amz-content-sha256: {hashlib.sha256(data).hexdigest()}", *options, url]


MINIO_ENVIRONMENT = {"MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET,
                     "MINIO_SITE_REGION": REGION, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}


def minio_command(directory, port, keys):
    for ours, theirs in (("crt", "public.crt"), ("key", "private.key")) if keys else ():
        shutil.copy(keys.path(f"127.0.0.1.{ours}"), directory / theirs)
    return [program("minio"), "server", directory / "data", "--address", f"127.0.0.1:{port}",
            "--certs-dir", directory]


def weed_command(directory, port, keys):
    user = {"name": "test", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}],
            "actions": ["Admin", "Read", "List", "Write"]}
    (directory / "users").write_text(json.dumps({"identities": [user]}))
    ports = [f"-{part}.port{kind}={free_port()}" for part in ("master", "volume", "filer")
             for kind in ("", ".grpc")]
    tls = [f"-s3.{option}.file={keys.path(f'127.0.0.1.{ours}')}"
           for option, ours in (("cert", "crt"), ("key", "key"))] if keys else []
    return [program("weed"), "server", f"-dir={directory}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
            "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=100", *ports,
            "-s3", f"-s3.port={port}", f"-s3.port.grpc={free_port()}", "-s3.port.iceberg=0",
            f"-s3.config={directory / 'users'}", *tls]


def rclone_command(directory: pathlib.Path, port: int, keys: Any) -> list[Any]:
    (directory / "data").mkdir()
    tls = ["--cert", keys.path("127.0.0.1.crt"),
           "--key", keys.path("127.0.0.1.key")] if keys else []
    return [program("rclone"), "serve", "s3", directory / "data", "--addr", f"127.0.0.1:{port}",
            "--auth-key", f"{KEY_ID},{SECRET}", *tls]


def moto_command(_directory: pathlib.Path, port: int, keys: Any) -> list[Any]:
    tls = ["-c", keys.path("127.0.0.1.crt"), "-k", keys.path("127.0.0.1.key")] if keys else []
    return [program("moto"), "-H", "127.0.0.1", "-p", str(port), *tls]


COMMANDS = {"minio": minio_command, "weed": weed_command, "rclone": rclone_command,
            "moto": moto_command}
PLACE = (f"<CreateBucketConfiguration><LocationConstraint>{REGION}</LocationConstraint>"
         "</CreateBucketConfiguration>")
RETENTION = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
             "<DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
             "</ObjectLockConfiguration>")


class S3Server:
    """A server with the bucket of s3_mock.py. `keys` are Certificates, or None without TLS.
    With `locks`, the bucket has Object Lock and a default retention."""

    def __init__(self, directory, name, keys=None, priority=0, locks=False):
        self.port = free_port()
        self.endpoint = f"{'https' if keys else 'http'}://127.0.0.1:{self.port}"
        self.location = f"{self.endpoint}/{BUCKET}/replog"
        directory = pathlib.Path(directory, name)
        directory.mkdir()
        command = COMMANDS[name](directory, self.port, keys)
        with open(f"{directory}.log", "wb") as log:
            self.process = spawn(["nice", f"-n{priority}", *command], stdout=log, stderr=log,
                                 cwd=directory, start_new_session=priority > 0,
                                 env={**os.environ, **MINIO_ENVIRONMENT, "HOME": str(directory)})
        group = pathlib.Path(f"/proc/{self.process.pid}/autogroup")
        if priority and group.exists():  # otherwise `nice` has an effect only within a session
            group.write_text(str(priority))
        put = ["--request", "PUT", "--max-time", "20",
               *(["--cacert", keys.path("ca.crt")] if keys else [])]
        create = request(f"{self.endpoint}/{BUCKET}", *put,
                         *["--header", "x-amz-bucket-object-lock-enabled: true"] * locks,
                         content=PLACE if name == "moto" else "")
        wait(lambda: subprocess.run(create, capture_output=True, check=False).returncode == 0, 60,
             f"{name} creates a bucket", 0.3)
        if locks:
            subprocess.run(request(f"{self.endpoint}/{BUCKET}?object-lock=", *put,
                                   content=RETENTION), check=True)


if __name__ == "__main__":
    try:
        for wanted in reversed(SERVERS):
            program(wanted)
    except Skip as why:
        sys.exit(str(why))
