#!/usr/bin/env python3
"""Runs MinIO and SeaweedFS on loopback. micromamba installs them from conda-forge, into the cache
of the tests.

usage: tests/lib/s3_servers.py      installs them in advance
"""

import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys

from harness import Skip, free_port, needs, spawn, wait
from npm import CACHE, cached
from s3_mock import BUCKET, KEY_ID, REGION, SECRET

PACKAGES = {"minio": "minio-server", "weed": "seaweedfs"}


def install(name, directory):
    needs(shutil.which("micromamba"), f"neither {name} nor micromamba")
    done = subprocess.run(["micromamba", "create", "-y", "-p", directory / "env", "-c",
                           "conda-forge", PACKAGES[name]], capture_output=True, text=True,
                          timeout=600, check=False)
    needs(done.returncode == 0, f"micromamba cannot install {name}: {done.stderr[-200:]!r}")
    shutil.copy(directory / "env/bin" / name, directory)
    shutil.rmtree(directory / "env")


def program(name):
    return shutil.which(name) or str(cached(CACHE, [], lambda d: install(name, d), name) / name)


def request(url, *options):
    """Returns the command for a signed request without content."""
    return ["curl", "--fail", "--silent", "--show-error", "--aws-sigv4", f"aws:amz:{REGION}:s3",
            "--user", f"{KEY_ID}:{SECRET}",
            "--header", f"x-amz-content-sha256: {hashlib.sha256().hexdigest()}", *options, url]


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


class S3Server:
    """A server with the bucket of s3_mock.py. `keys` are Certificates, or None without TLS."""

    def __init__(self, directory, name, keys=None, priority=0):
        self.port = free_port()
        self.endpoint = f"{'https' if keys else 'http'}://127.0.0.1:{self.port}"
        self.location = f"{self.endpoint}/{BUCKET}/replog"
        directory = pathlib.Path(directory, name)
        directory.mkdir()
        command = {"minio": minio_command, "weed": weed_command}[name](directory, self.port, keys)
        with open(f"{directory}.log", "wb") as log:
            self.process = spawn(["nice", f"-n{priority}", *command], stdout=log, stderr=log,
                                 cwd=directory, start_new_session=priority > 0,
                                 env={**os.environ, **MINIO_ENVIRONMENT, "HOME": str(directory)})
        group = pathlib.Path(f"/proc/{self.process.pid}/autogroup")
        if priority and group.exists():  # otherwise `nice` has an effect only within a session
            group.write_text(str(priority))
        create = request(f"{self.endpoint}/{BUCKET}", "--request", "PUT", "--max-time", "20",
                         *(["--cacert", keys.path("ca.crt")] if keys else []))
        wait(lambda: subprocess.run(create, capture_output=True, check=False).returncode == 0, 30,
             f"{name} creates a bucket", 0.3)


if __name__ == "__main__":
    try:
        for wanted in PACKAGES:
            program(wanted)
    except Skip as why:
        sys.exit(str(why))
