"""Tests replog-import with the chains, key stores and trust anchors that Java's clients take."""

import pathlib
import re
import shutil
import types

import pytest

import clients
from drivers import Confluent, properties
from harness import check, equal, free_port, needs
from importing import Broker, Import, findings
from kafka_clusters import kafka_cluster

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]  # the first test installs Kafka
PASSWORD = "changeit"
LEAF = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
KEYTOOL = "keytool -J-XX:TieredStopAtLevel=1 -noprompt"


class Office:
    """A broker that trusts only the root, and in which only CN=mover has rights. Its own
    certificate and that of the mover come from an intermediate authority."""

    def __init__(self, t):
        needs(shutil.which("keytool"), "no keytool")
        self.t, self.address = t, f"127.0.0.1:{free_port()}"
        for name, issuer in (("root", None), ("issuer", "root"), ("broker", "issuer"),
                             ("mover", "issuer"), ("other", None), ("stranger", "other"),
                             ("sibling", "issuer")):
            self.shell(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
                       f"-keyout {name}.key -out {name}.crt -subj /CN={name} "
                       + f"-CA {issuer}.crt -CAkey {issuer}.key " * bool(issuer)
                       + LEAF * (name not in ("root", "issuer", "other")))
        for name in ("broker", "mover"):
            self.shell(f"cat {name}.key {name}.crt issuer.crt >{name}.pem")
        old = Confluent(types.SimpleNamespace(nodes=[Broker(
            t, "ssl.client.auth=required", "ssl.keystore.type=PEM", "ssl.truststore.type=PEM",
            "ssl.keystore.location=broker.pem", "ssl.truststore.location=root.crt",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS;User:CN=mover",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
            listeners=f",SSL://{self.address}")]))
        old.create("orders")
        self.imp = Import(t, old, kafka_cluster(t), "--from", f"{t.dir}/tls.properties")

    def shell(self, command):
        self.t.run("sh", "-c", f"cd {self.t.dir} && {command}", timeout=120).ok()

    def export(self, store, name="mover", options="-certfile issuer.crt"):
        self.shell(f"openssl pkcs12 -export -in {name}.crt -inkey {name}.key -name {name} "
                   f"-passout pass:{PASSWORD} -out {store} {options}")
        return store

    def convert(self, old, new, kind):
        self.shell(f"{KEYTOOL} -importkeystore -srckeystore {old} -srcstorepass {PASSWORD} "
                   f"-destkeystore {new} -deststorepass {PASSWORD} -deststoretype {kind}")
        return new

    def plan(self, keys="mover.pem", trust="root.crt"):
        entries = {}
        for kind, name in (("key", keys), ("trust", trust)):
            entries[f"ssl_{kind}store_location"] = pathlib.Path(self.t.dir, name)
            if name.endswith((".pem", ".crt")):
                entries[f"ssl_{kind}store_type"] = "PEM"
            else:
                entries[f"ssl_{kind}store_password"] = PASSWORD
        properties(self.t, "tls", bootstrap_servers=self.address, security_protocol="SSL",
                   **entries)
        return self.imp.call("plan")

    def works(self, **stores):
        result = self.plan(**stores).ok()
        equal((list(findings(result, "topic")), findings(result, "unused")), (["orders"], {}),
              f"the topics and the unused entries with {stores}")
        listed = self.t.run(*clients.java(), "org.apache.kafka.tools.TopicCommand", "--list",
                            "--bootstrap-server", self.address, "--command-config",
                            self.imp.options[1], timeout=120).ok()
        check(b"orders" in listed.out, f"Kafka's tool takes {stores}, too")


def test_the_stores_that_work_with_the_tools_of_kafka_work(t):
    o = Office(t)
    for anchor in ("issuer.crt", "broker.crt"):
        o.works(trust=anchor)
    o.works(trust=o.convert(o.export("broker.p12", "broker"), "broker.jks", "jks"))
    for anchor in ("other.crt", "sibling.crt", o.export("chain.p12")):
        o.plan(trust=anchor).fails("certificate verify failed")

    o.works(keys=o.export("rc2.p12", options="-certfile issuer.crt -legacy"))
    o.shell("cat other.crt root.crt issuer.crt >mixed.crt")
    o.works(keys=o.export("mixed.p12", options="-certfile mixed.crt"))
    o.works(keys=o.convert(o.export("mover.p12"), o.export("two.p12", "stranger", ""), "pkcs12"))
    o.plan(keys=o.export("stranger.p12", "stranger", "")).fails("TLS has failed|has closed")

    for kind in ("jks", "jceks"):
        error = o.plan(keys=o.convert("mover.p12", f"mover.{kind}", kind)).fails("convert it").text
        command = re.search(r"'keytool (.*)'", error)[1].replace("NEW", f"{kind}.p12")
        o.shell(f"{KEYTOOL} {command} -srcstorepass {PASSWORD} -deststorepass {PASSWORD}")
        o.plan(keys=f"{kind}.p12").ok()
