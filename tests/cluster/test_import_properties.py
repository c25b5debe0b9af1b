"""Tests the properties files of replog-import, and its errors for a wrong file or option."""

import pathlib
import shutil

import pytest

from certificates import Certificates
from harness import check, equal, free_port, needs
from importing import Import, findings, snapshot, source_of, transact
from kafka_clusters import bootstrap, kafka_cluster
from kafka_wire import numbered
from user_sites import Site

SECRET = "s3cret"  # a part of each password
PASSWORD, STORE_PASSWORD = f'{SECRET} "q";\\=#\xe4', f"store-{SECRET}"
# PASSWORD within JAAS's quotes, within Java's properties
ESCAPED = SECRET + r' \\"q\\";\\\\=#\u00e4'


def jaas(module, password=ESCAPED):
    return (f"sasl.jaas.config=org.apache.kafka.common.security.{module}LoginModule required \\\n"
            f'    username="mover" \\\n    password="{password}";\n')


class Desk:
    """A source with TLS and the user "mover", and an empty target."""

    def __init__(self, t):
        self.t, self.site = t, Site(t).start("orders")
        self.keys, self.file = self.site.keys, pathlib.Path(t.dir, "kafka.properties")
        self.site.set_user("mover", PASSWORD).ok()
        self.site.acl("add mover --operation all --topic * --group * --cluster").ok()
        self.imp = Import(t, None, kafka_cluster(t, name="target"), "--from", str(self.file))
        self.servers = f"bootstrap.servers={bootstrap(self.site.c)}\n"
        self.trust = ("ssl.truststore.type=PEM\n"
                      f"ssl.truststore.location={self.keys.path('ca.crt')}\n")
        self.tls = f"{self.servers}security.protocol=SSL\n"
        self.plain = f"{self.servers}security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"
        self.login = self.plain + jaas("plain.Plain")

    def plan(self, text, *args):
        self.file.write_bytes(text if isinstance(text, bytes) else text.encode())
        result = self.imp.call("plan", *args)
        key = self.keys.read("client.key").decode().splitlines()[1:-1]
        for secret in (SECRET, *(line[:20] for line in key if len(line) > 20)):
            check(secret.encode() not in result.out + result.err, f"a secret is printed: {result}")
        return result

    def works(self, text, *args, unused=()):
        result = self.plan(text, *args).ok()
        equal((list(findings(result, "topic")), list(findings(result, "unused"))),
              (["orders"], list(unused)), f"the topics and the unused entries of {text!r}")

    def fails(self, text, *words):
        result = self.plan(text).fails(*words)
        check(result.seconds < 12, f"the error waits for the timeout: {result}")

    def inline(self, name, end=" \\\n  "):
        return end.join(self.keys.read(name).decode().splitlines()) + "\n"

    def keytool(self, *args):
        needs(shutil.which("keytool"), "no keytool")
        self.t.run("keytool", "-J-XX:TieredStopAtLevel=1", "-noprompt", *args, timeout=60).ok()

    def key_store(self):
        self.t.run("openssl", "pkcs12", "-export", "-in", self.keys.path("client.crt"), "-inkey",
                   self.keys.path("client.key"), "-passout", f"pass:{STORE_PASSWORD}", "-out",
                   path := self.keys.path("client.p12")).ok()
        return path


def store(kind, path, password=STORE_PASSWORD):
    return f"ssl.{kind}store.location={path}\nssl.{kind}store.password={password}\n"


def test_logins_work_in_the_forms_of_java_and_librdkafka(t):
    d = Desk(t)
    whole = d.login + d.trust
    d.works(whole)
    d.works("\ufeff# Windows \\\n" + whole.replace("\n", "\r\n"))
    for encoding in ("utf-8-sig", "utf-16"):
        d.works(whole.replace("\\u00e4", "\xe4").encode(encoding))
    d.works(whole.replace("\\u00e4", "\xe4").encode("latin-1"))
    d.works(whole.replace("protocol=SASL_SSL", "protocol : sasl_ssl \t").replace("ism=", "ism "))
    d.works(whole.replace("servers=", f"servers=SSL://127.0.0.1:{free_port()} , INSIDE://"))
    d.works(whole + "bootstrap.servers=127.0.0.1:1\n", "--bootstrap-server", bootstrap(d.site.c))
    d.works(whole + "ssl.keystore.location=\nssl.keystore.password=\n")
    for bits in (256, 512):
        d.works(f"{d.plain}sasl.mechanism=SCRAM-SHA-{bits}\n{jaas('scram.Scram')}{d.trust}")
    password = PASSWORD.replace("\\", "\\\\").replace("\xe4", "\\u00e4")
    d.works(f"metadata.broker.list={bootstrap(d.site.c)}\nsecurity.protocol=sasl_ssl\n"
            f"sasl.mechanisms=PLAIN\nsasl.username=mover\nsasl.password={password}\n"
            f"ssl.ca.location={d.keys.path('ca.crt')}\n")


def test_certificates_work_in_files_and_inline(t):
    d = Desk(t)
    other, both = Certificates(t, "other").for_cluster(), pathlib.Path(t.dir, "both.pem")
    both.write_bytes(d.keys.read("client.key") + d.keys.read("client.crt"))
    d.works(f"{d.tls}{d.trust}ssl.keystore.type=PEM\nssl.keystore.location={both}\n")
    d.works(d.tls + d.trust + store("key", d.key_store()) + f"ssl.key.password={STORE_PASSWORD}\n")
    t.run("openssl", "pkcs8", "-topk8", "-in", d.keys.path("client.key"), "-passout",
          f"pass:{STORE_PASSWORD}", "-out", d.keys.path("locked.key")).ok()
    first = other.read("ca.crt").decode().replace("\n", " ")
    for end, key in ((" \\\n  ", "client.key"), ("\\n", "client.key"), ("\\\n", "locked.key")):
        d.works(f"{d.tls}ssl.truststore.certificates={first}{d.inline('ca.crt', end)}"
                f"ssl.keystore.certificate.chain={d.inline('client.crt', end)}"
                f"ssl.keystore.key={d.inline(key, end)}ssl.key.password={STORE_PASSWORD}\n")


@pytest.mark.timeout(300)
def test_the_stores_of_keytool_work(t):
    d = Desk(t)
    other = Certificates(t, "other").for_cluster()
    for kind in ("JKS", "PKCS12"):
        for keys in (other, d.keys):
            d.keytool("-importcert", "-alias", keys.dir, "-file", keys.path("ca.crt"), "-storetype",
                      kind, "-keystore", f"{t.dir}/{kind}", "-storepass", STORE_PASSWORD)
        d.works(f"{d.login}ssl.truststore.type={kind}\n{store('trust', f'{t.dir}/{kind}')}")
    d.works(f"{d.login}ssl.truststore.location={t.dir}/JKS\n")
    d.fails(d.login + store("trust", f"{t.dir}/PKCS12", SECRET), "check ssl.truststore.password")

    def convert(old, new, kind):
        d.keytool("-importkeystore", "-srckeystore", old, "-destkeystore", new, "-deststoretype",
                  kind, "-srcstorepass", STORE_PASSWORD, "-deststorepass", STORE_PASSWORD)
        return d.tls + d.trust + store("key", new)

    d.fails(convert(d.key_store(), f"{t.dir}/key.jks", "jks"), "keytool -importkeystore")
    d.works(convert(f"{t.dir}/key.jks", f"{t.dir}/key.p12", "pkcs12"))


def test_unusable_entries_are_named_without_their_secrets(t):
    d = Desk(t)
    names = ["acks", "ssl.enabled.protocols", "ssl.cipher.suites", "basic.auth.user.info",
             "sasl.login.callback.handler.class", "plugin.library.paths"]
    d.works(d.login + d.trust + "".join(f"{name}={SECRET}\n" for name in names), unused=names)
    d.works(f"{d.login}{d.trust}{SECRET}\nmy.{SECRET}\n{SECRET} horse\n",
            unused=["line 9", "line 10", "line 11"])
    d.plan(f"{d.tls}{d.trust}ssl.keystore.key=" + d.inline("client.key", "\n")).fails("ssl.key")
    d.fails(d.login.replace("=PLAIN\n", "=PLAIN \\\n") + d.trust, "line 3 includes a password")
    d.fails((d.login + d.trust).replace("\n", " "), "line 1 includes a password")
    d.fails(f"{d.tls}ssl.keystore.location={d.inline('client.key')}", "line 3 includes")
    broken = d.plan(d.login.replace('" \\\n', '" \\ \n') + d.trust).fails("sasl.username")
    equal(list(findings(broken, "unused")), ["sasl.jaas.config", "password"], "the unused entries")


def test_a_wrong_file_fails_at_once(t):
    d = Desk(t)
    d.fails("", "address is missing")
    for port in (d.site.c[1].kafka_port + 65536, f"{d.site.c[1].kafka_port}/", ""):
        d.fails(f"{d.login}{d.trust}bootstrap.servers=127.0.0.1:{port}\n", "port from 1 to 65535")
    d.fails((d.login + d.trust).encode("utf-16-le"), "UTF-16")
    d.fails((d.login + d.trust).replace("\\u00e4", "\xe4"), "are Latin-1")
    d.fails(d.servers + "security.protocol=TLS\n", "kafka.properties", "security.protocol")
    d.fails(d.login + store("trust", f"{t.dir}/missing"), "cannot open .*missing")
    d.fails(d.login + store("trust", t.dir), "no readable file")
    d.fails(d.login + store("trust", d.file), "no certificate is readable")
    d.fails(d.tls + d.trust + store("key", d.key_store(), SECRET), "PKCS#12")
    d.fails(d.plain + jaas("plain.Plain", SECRET) + d.trust, "UNAUTHENTICATED", "password",
            "^(?!.*REPLOG_TLS)")
    d.fails(d.login.replace("sasl.mechanism=PLAIN", "") + d.trust, "needs sasl.mechanism")
    d.fails(f"{d.plain}sasl.mechanism=SCRAM-SHA-512\n{jaas('scram.Scram', SECRET)}{d.trust}",
            "UNAUTHENTICATED", "password")
    for args, words in ((["--topics", "*"], "regular expression"), (["--acls", "yes"], "narrow"),
                        (["--config", "compression.type=zip"], "compression.type.*zstd"),
                        (["--config", "replog.kv.view=no"], "true"), (["--still", "0"], "--still"),
                        (["--config", "retention=1"], "no setting"), (["orders"], "unexpected")):
        result = d.plan(d.login + d.trust, *args)
        check(result.rc == 2 and all(word in result.text for word in words.split(".*")),
              f"wrong usage wanted: {result}")


@pytest.mark.long
def test_a_wrong_address_or_certificate_fails_soon(t):
    d = Desk(t)
    d.fails(f"bootstrap.servers=127.0.0.1:{free_port()}\n", "127.0.0.1", "refused")
    d.fails(d.servers, "security.protocol")
    d.fails(d.login, "certificate verify failed")
    d.fails(d.login + store("trust", Certificates(t, "other").for_cluster().path("ca.crt")),
            "certificate verify failed")


@pytest.mark.long
def test_the_name_of_the_host_is_checked_unless_the_file_says_otherwise(t):
    d = Desk(t)
    d.site.c.stop()
    node = d.site.c[1]
    node.extra = [*node.extra[:-1], f"127.0.0.2:{node.kafka_port}"]
    d.site.c.start().ready()
    whole = (d.login + d.trust).replace("127.0.0.1", "127.0.0.2")
    d.fails(whole, "certificate verify failed")
    d.fails(whole + "ssl.endpoint.identification.algorithm=HTTPS\n", "certificate verify failed")
    d.works(whole + "ssl.endpoint.identification.algorithm=\n")


def test_no_entry_changes_what_is_read_or_lets_it_write(t):
    old = source_of(t, "replog")
    transact(old, old.create("orders"), (numbered(3), "abort"), (numbered(4), "commit"))
    entries = {"isolation.level": "read_uncommitted", "group.id": "mine", "transactional.id": "t2",
               "enable.auto.commit": "true", "auto.offset.reset": "latest", "check.crcs": "false",
               "allow.auto.create.topics": "true", "topic.auto.offset.reset": "latest"}
    (file := pathlib.Path(t.dir, "kafka.properties")).write_text(
        "".join(f"{name}={value}\n" for name, value in entries.items()))
    imp = Import(t, old, kafka_cluster(t), "--from", str(file),
                 "--bootstrap-server", bootstrap(old.c))
    equal(list(findings(imp.call("finish").ok(), "unused")), list(entries), "the unused entries")
    imp.check_equal("orders")
    equal(len(snapshot(imp.new, "orders")[1]), 4, "the records of the copy")
    equal(old.c.cli("group", "list").ok().json, [], "the groups of the source")
