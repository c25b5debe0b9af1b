"""Starts one real broker, whose replies depend only on the requests."""

import pathlib
import subprocess

import clients
import kafka_broker
from harness import check, free_port, spawn, wait
from kafka_wire import Connection

DAY_MS = 86_400_000
USER, PASSWORD = "ann", "the password"  # Kafka takes the users of PLAIN from its settings
PROPERTIES = [
    "offsets.topic.replication.factor=1", "log.cleaner.dedupe.buffer.size=2000000",
    "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
    "transaction.state.log.num.partitions=1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=100",
    # Requests take effect in the order of their arrival, and at once.
    "num.network.threads=1", "num.io.threads=1", "group.coordinator.threads=1",
    "controller.quorum.append.linger.ms=0", "group.coordinator.append.linger.ms=0",
    "group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0",
    "group.consumer.assignor.offload.enable=false", "group.share.assignor.offload.enable=false",
    "group.share.assignment.interval.ms=0", "share.coordinator.append.linger.ms=0",
    "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
    "share.coordinator.state.topic.num.partitions=1",
    # Neither retention, nor compaction, nor a stall of the machine changes a partition.
    f"log.initial.task.delay.ms={DAY_MS}", f"log.cleaner.backoff.ms={DAY_MS}",
    f"broker.session.timeout.ms={DAY_MS}",
    # Anonymous clients have all rights, and users those of their ACLs, as in replog without TLS.
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.security.protocol.map="
    "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    *(f"listener.name.sasl_plaintext.{mechanism}.sasl.jaas.config="
      f"org.apache.kafka.common.security.{module} required{options};"
      for mechanism, module, options in (
          ("plain", "plain.PlainLoginModule", f' user_{USER}="{PASSWORD}"'),
          ("scram-sha-256", "scram.ScramLoginModule", ""),
          ("scram-sha-512", "scram.ScramLoginModule", "")))]


def start(t):
    """Returns the ports without and with SASL of a broker that ends with the test."""
    java, port, sasl_port, top = clients.java(), free_port(), free_port(), pathlib.Path(t.dir)
    path = top / "kafka.properties"
    path.write_text("\n".join(PROPERTIES + kafka_broker.properties(
        1, top / "kafka", f"127.0.0.1:{port},SASL_PLAINTEXT://127.0.0.1:{sasl_port}",
        {1: f"127.0.0.1:{free_port()}"})))
    t.run(*java, *kafka_broker.FORMAT, path, timeout=120).ok()
    with open(top / "kafka.out", "wb") as log:
        process = spawn([*java, *kafka_broker.SERVE, str(path)], stdout=log,
                        stderr=subprocess.STDOUT)
    wait(lambda: process.poll() is not None or Connection(port).metadata()[0], 180,
         "the start of Kafka", interval=0.3)
    check(process.poll() is None, "Kafka has ended: see kafka.out")
    return port, sasl_port
