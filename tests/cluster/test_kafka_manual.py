"""Runs the settings of docs/use/kafka-clients.md and the program of docs/use/transactions.md."""

import importlib.util
import re
import shlex
import shutil
import sys
from pathlib import Path
from typing import Any

import clients
import pytest
from certificates import Certificates
from documents import blocks_of, commands_of, text_of
from harness import Cluster, Test, equal, needs, spawn, wait
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_groups import Group
from kafka_transactions import Producer, read_isolated
from kafka_wire import Record

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
PAGE = "docs/use/kafka-clients.md"

# Each program writes "tea" to the topic "orders", at the address in its argument. The block of the
# page replaces SETTINGS.
JAVA = """
import java.util.Properties;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Secured {
    public static void main(String[] args) throws Exception {
        var settings = new Properties();
        settings.load(new java.io.FileReader("app.properties"));
        settings.put("bootstrap.servers", args[0]);
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            producer.send(new ProducerRecord<>("orders", "tea")).get();
        }
    }
}
"""
PYTHON = """
import ssl, sys, kafka
SETTINGS
kafka.KafkaProducer(bootstrap_servers=sys.argv[1], **options).send("orders", b"tea").get(20)
"""
GO = """
package main

import ("context"; "crypto/tls"; "crypto/x509"; "log"; "os")
import ("github.com/twmb/franz-go/pkg/kgo"; "github.com/twmb/franz-go/pkg/sasl/scram")

var _ scram.Auth

func main() {
    var options []kgo.Opt
    SETTINGS
    options = append(options, kgo.SeedBrokers(os.Args[1]), kgo.DialTLSConfig(config))
    client, err := kgo.NewClient(options...)
    if err == nil {
        record := &kgo.Record{Topic: "orders", Value: []byte("tea")}
        err = client.ProduceSync(context.Background(), record).FirstErr()
    }
    if err != nil {
        log.Fatal(err)
    }
}
"""
NODE = """
const fs = require("fs"), { Kafka } = require("kafkajs");
SETTINGS
const producer = new Kafka({ brokers: [process.argv[2]], ssl, ...login }).producer();
producer.connect().then(() => producer.send({ topic: "orders", messages: [{ value: "tea" }] }))
    .then(() => producer.disconnect());
"""


def saved(path: Path, program: str, language: str = "", more: str = "") -> Path:
    path.write_text(program.replace("SETTINGS", blocks_of(PAGE, language)[0] + more) if language
                    else program)
    return path


def quoted(beginning: str) -> str:
    """Returns a piece of code from the text of the page."""
    [code] = re.findall(f"`({re.escape(beginning)}[^`]*)`", text_of(PAGE))
    return str(code)


def properties(index: int, has_password: bool) -> str:
    password, certificate = blocks_of(PAGE, "properties")[2 * index:2 * index + 2]
    trust = re.findall(r"^ssl\..*\n", password, re.M)
    return str(password if has_password else "".join(trust) + certificate)


def java(here: Path, has_password: bool) -> list[str]:
    saved(here / "app.properties", properties(0, has_password))
    return ["sh", "-c", f'{"true" if has_password else quoted("cat app.key")} && exec "$@"', "sh",
            *clients.java(saved(here / "Secured.java", JAVA), "client.xml")]


def kcat(here: Path, has_password: bool) -> list[str]:
    needs(shutil.which("kcat"), "no kcat")
    settings = [f"-X{line}" for line in properties(1, has_password).split()]
    return ["sh", "-c", f"echo tea | kcat -P -t orders {' '.join(settings)} -b $0"]


def python(here: Path, has_password: bool) -> list[str]:
    more = "" if has_password else f"{quoted('context.')}; options['security_protocol'] = 'SSL'"
    return [*clients.python(), str(saved(here / "secured.py", PYTHON, "python", more))]


def go(here: Path, has_password: bool) -> list[str]:
    more = (f"options = append(options, {quoted('kgo.SASL')})" if has_password else
            f"pair, _ := {quoted('tls.Load')}; config.Certificates = []tls.Certificate{{pair}}")
    name = "with_password.go" if has_password else "secured.go"
    return clients.franz(saved(here / name, GO, "go", more))


def node(here: Path, has_password: bool) -> list[str]:
    more = ("const login = { sasl };" if has_password else
            'const login = {}; ssl.cert = fs.readFileSync("app.crt"); '
            'ssl.key = fs.readFileSync("app.key");')
    return clients.kafkajs(saved(here / "secured.cjs", NODE, "js", more))


CLIENTS = {client.__name__: client for client in (java, kcat, python, go, node)}


def check_records(c: Cluster, keys: Certificates) -> None:
    equal([record.value for record in as_admin(c, keys).read("orders")], [b"tea"], "the records")


def as_admin(c: Cluster, keys: Certificates) -> Any:
    context = keys.client_context("client")
    context.set_alpn_protocols([])
    return connect(c, context)


@pytest.mark.parametrize("client", CLIENTS)
def test_the_settings_for_tls_work(t: Test, client: str) -> None:
    keys = Certificates(t).for_cluster()
    keys.tls("client", "app", "--role", "logs").ok()
    command = CLIENTS[client](Path(keys.dir), False)
    access = saved(Path(t.dir, "access.conf"), "[logs]\napp = append topic orders\n")
    c = kafka_cluster(t, 1, ["--access", str(access)], tls=keys)
    as_admin(c, keys).create("orders")
    t.run(*command, bootstrap(c), cwd=keys.dir, timeout=90).ok()
    check_records(c, keys)


@pytest.mark.parametrize("client", CLIENTS)
def test_two_commands_and_the_settings_secure_an_application(t: Test, client: str) -> None:
    keys = Certificates(t).for_cluster()
    command = CLIENTS[client](Path(keys.dir), True)
    c = kafka_cluster(t, 1, tls=keys)
    lines = commands_of("docs/operate/security.md", "Security")[0].splitlines()
    equal(len(lines), 2, "the commands of the page")
    for line in lines:
        c.cli(*shlex.split(line, comments=True)[1:], stdin=b"PASSWORD\n").ok()
    as_admin(c, keys).create("orders")
    t.run(*command, bootstrap(c), cwd=keys.dir, timeout=90).ok()
    check_records(c, keys)


def test_the_example_of_a_transaction_bills_each_order_once(t: Test) -> None:
    needs(importlib.util.find_spec("confluent_kafka"), "no python3-confluent-kafka")
    [text] = blocks_of("docs/use/transactions.md", "python")
    # A new member would otherwise wait 45 s for the killed one.
    program = saved(Path(t.dir, "billing.py"), text.replace(
        '"group.id": "billing"', '"group.id": "billing", "group.instance.id": "billing-1"'))
    c = kafka_cluster(t)
    k = connect(c).create("orders").create("receipts")
    orders = [Record(b"ann", b"%d" % i, offset=i) for i in range(20)]
    for end in (10, 20):
        k.write("orders", orders[end - 10:end])
        # The transaction that a crash of the program has left open.
        Producer(k, "billing-1").init().write("receipts", [Record(b"ann", b"unfinished")])
        process = spawn([sys.executable, program, bootstrap(c)])
        wait(lambda: [*Group(k, "billing").offsets().values()] == [end], 30, "the offset")
        process.kill()
        process.wait()
    equal([record.value for record in read_isolated(k, "receipts")],
          [order.value for order in orders], "the receipts")
