"""Runs the settings of docs/use/kafka-clients.md and the program of docs/use/transactions.md."""

import importlib.util
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

import clients
import pytest
from certificates import Certificates
from documents import blocks_of
from harness import Test, equal, needs, spawn, wait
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

import ("context"; "crypto/tls"; "crypto/x509"; "errors"; "log"; "os")
import "github.com/twmb/franz-go/pkg/kgo"

func main() {
    SETTINGS
    client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.DialTLSConfig(config))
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
const producer = new Kafka({ brokers: [process.argv[2]], ssl: files }).producer();
producer.connect().then(() => producer.send({ topic: "orders", messages: [{ value: "tea" }] }))
    .then(() => producer.disconnect());
"""


def saved(path: Path, program: str, language: str = "") -> Path:
    path.write_text(program.replace("SETTINGS", blocks_of(PAGE, language)[0]) if language
                    else program)
    return path


def java(here: Path) -> list[str]:
    saved(here / "app.properties", blocks_of(PAGE, "properties")[0])
    saved(here / "app.pem", (here / "app.key").read_text() + (here / "app.crt").read_text())
    return [*clients.java(saved(here / "Secured.java", JAVA), "client.xml")]


def kcat(here: Path) -> list[str]:
    needs(shutil.which("kcat"), "no kcat")
    settings = [f"-X{line}" for line in blocks_of(PAGE, "properties")[1].split()]
    return ["sh", "-c", f"echo tea | kcat -P -t orders {' '.join(settings)} -b $0"]


COMMANDS: dict[str, Callable[[Path], list[str]]] = {
    "java": java,
    "kcat": kcat,
    "python": lambda here: [*clients.python(), saved(here / "secured.py", PYTHON, "python")],
    "go": lambda here: clients.franz(saved(here / "secured.go", GO, "go")),
    "node": lambda here: clients.kafkajs(saved(here / "secured.cjs", NODE, "js"))}


@pytest.mark.parametrize("client", COMMANDS)
def test_the_settings_for_tls_work(t: Test, client: str) -> None:
    keys = Certificates(t).for_cluster()
    keys.tls("client", "app", "--role", "logs").ok()
    here = Path(keys.path("app.crt")).parent
    command = COMMANDS[client](here)
    access = saved(Path(t.dir, "access.conf"), "[logs]\napp = append topic orders\n")
    c = kafka_cluster(t, 1, ["--access", str(access)], tls=keys)
    context = keys.client_context("client")
    context.set_alpn_protocols([])
    admin = connect(c, context).create("orders")
    t.run(*command, bootstrap(c), cwd=here, timeout=90).ok()
    equal([record.value for record in admin.read("orders")], [b"tea"], "the records")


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
