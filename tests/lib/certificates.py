"""Certificates for tests, made by `replog tls`. A cluster with TLS:

    keys = Certificates(t).for_cluster()
    c = t.cluster(3, tls=keys)
"""

import glob
import os
import shutil
import ssl


class Certificates:
    """A directory that `replog tls` writes to."""

    def __init__(self, t, name="certificates"):
        self.t, self.dir = t, os.path.join(t.dir, name)

    def tls(self, action, *args):
        return self.t.run(self.t.replog, "--json", "tls", action, self.dir, *args)

    def init(self, members=None, *args):
        """Returns {file: action}."""
        members = ["--members", members] if members else []
        return {os.path.basename(x["file"]): x["action"]
                for x in self.tls("init", *members, *args).ok().json}

    def for_cluster(self):
        """Creates the certificates that Test.cluster needs."""
        self.init("127.0.0.1")
        return self

    def options(self, name):
        """Returns the options of replogd and `replog` for a certificate; None: without one."""
        own = ["--tls-cert", self.path(f"{name}.crt"), "--tls-key", self.path(f"{name}.key")]
        return ["--tls-ca", self.path("ca.crt"), *(own if name else [])]

    def add_expired(self):
        """Creates expired.crt and expired.key, of an administrator."""
        key, request = self.path("expired.key"), self.path("expired.csr")
        shutil.copy(self.path("client.key"), key)
        self.t.run("openssl", "req", "-new", "-key", key, "-subj", "/CN=admin/OU=admin",
                   "-out", request).ok()
        self.t.run("openssl", "x509", "-req", "-in", request, "-days", "0", "-set_serial", "1",
                   "-CA", self.path("ca.crt"), "-CAkey", self.path("ca.key"),
                   "-out", self.path("expired.crt")).ok()

    def show(self):
        return {os.path.basename(x["file"]): x for x in self.tls("show").ok().json}

    def path(self, name):
        return os.path.join(self.dir, name)

    def read(self, name):
        with open(self.path(name), "rb") as f:
            return f.read()

    def context(self, protocol, name):
        context = ssl.SSLContext(protocol)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(self.path("ca.crt"))
        context.load_cert_chain(self.path(name + ".crt"), self.path(name + ".key"))
        return context

    def client_context(self, name=None):
        """Returns a context for sockets of HTTP/2 clients; None: without a certificate."""
        context = ssl.create_default_context(cafile=self.path("ca.crt"))
        context.set_alpn_protocols(["h2"])
        if name:
            context.load_cert_chain(self.path(name + ".crt"), self.path(name + ".key"))
        return context

    def check_all(self):
        """Checks that all certificates belong to the authority and to their keys."""
        files = glob.glob(self.path("*.crt"))
        self.t.run("openssl", "verify", "-x509_strict", "-CAfile", self.path("ca.crt"),
                   *files).ok()
        for file in files:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(file, file[:-4] + ".key")
