"""The cluster that the rows share, and its operator's tools."""

import contextlib
import os
import pathlib
import sys

from certificates import Certificates
from harness import Loss, equal, free_port, wait
from kafka_clusters import add_port
from kafka_wire import WAIT_S, Connection
from named_logs import SMALL_WAL, Logs
from operations import change, takes_part, waits_at
from python_client import MODULE

sys.path.insert(0, MODULE)
import replog  # noqa: E402

ADMIN = "client"  # the name of the administrator's certificate


@contextlib.contextmanager
def refused(status, cause=None):
    """Checks that a call of replog's client in the block fails with that error."""
    try:
        yield
    except replog.ReplogError as error:
        equal((error.status, cause and error.cause), (status, cause), f"the refusal ({error})")
    else:
        raise Loss(f"the call has succeeded instead of failing with {status}")


class Stage:

    def __init__(self, t, size=3, name="n"):
        self.t, self.c = t, t.cluster(size, start=False, name=name, calm=size > 1)
        self.keys = None  # the Certificates of clients; None: they connect without TLS
        self.access = pathlib.Path(t.dir, "access.conf")
        self.admin = None
        self.passwords = {}  # of the users that exist
        self.add_ports(self.c.nodes)

    def add_ports(self, nodes):
        for node in nodes:
            node.port_option, node.users_port = add_port(node).extra, free_port()
        self.configure(*SMALL_WAL)

    def configure(self, *options):
        """Replaces the settings of all members, from their next start on. They have a further
        Kafka listener, which never has TLS, for users with passwords."""
        for node in self.c.nodes:
            node.extra = [*node.port_option, *options, "--plaintext-logins", "users"]
            node.extra[len(node.port_option) - 1] += f",users=127.0.0.1:{node.users_port}"

    def start(self):
        self.c.start()
        self.reconnect()
        return self

    def reconnect(self):
        if self.admin:
            self.admin.close()
        self.c.leader()
        self.admin = self.client(ADMIN)

    # ---- Connections

    def files_of(self, user):
        return [self.keys.path(name) for name in ("ca.crt", f"{user}.crt", f"{user}.key")]

    def client(self, user):
        """Without TLS, replog's clients send no password."""
        if self.keys and user in self.passwords:
            return replog.Client(self.c.endpoints, timeout=WAIT_S,
                                 tls=replog.Tls(ca=self.keys.path("ca.crt")),
                                 token=f"{user}:{self.passwords[user]}")
        tls = self.keys and replog.Tls(**dict(zip(("ca", "cert", "key"), self.files_of(user))))
        return replog.Client(self.c.endpoints, timeout=WAIT_S, tls=tls)

    def kafka(self):
        """Returns an administrator's connection to the leader's Kafka port."""
        if context := self.keys and self.keys.client_context(ADMIN):
            context.set_alpn_protocols([])

        def connect():
            for node in filter(lambda n: n.alive(), self.c.nodes):
                if (k := Connection(node.kafka_port, context)).metadata([])[1] == node.id:
                    return k

        return wait(connect, 20, "a leader at the Kafka port")

    def cli(self, *args, log="", **options):
        return self.c.cli(*(["--log", log] if log else []), *args, call_ms=40000, **options)

    def is_healthy(self):
        return b"Healthy" in self.t.run(self.t.replog, "-e", self.c.endpoints, "status").out

    # ---- Members

    def restart(self, node):
        equal(node.stop(), 0, f"exit status of member {node.id}")
        takes_part(self.c, node.start())
        wait(lambda: self.c.status(at=node), 20, f"member {node.id} answers")

    def lead(self, node):
        change(self.c, "lead", node.id)
        wait(lambda: self.c.leader() is node, 20, f"member {node.id} leads")

    def add_region(self):
        """Returns three further nodes. They wait to be taken in, but clients know them already."""
        endpoints, far = self.c.endpoints, [self.t.node(node_id) for node_id in (4, 5, 6)]
        self.c.nodes += far
        self.add_ports(far)
        for node in far:
            node.members = f"{node.id}={node.address}"
            node.extra += ["--join", endpoints]
        return far

    def put_aside(self, node):
        os.rename(node.dir, f"{node.dir}.old")

    def grow_from_first(self):
        """Starts the new cluster of member 1, and adds the empty other members."""
        self.c[1].start()
        self.reconnect()
        for node in self.c.nodes[1:]:
            waits_at(self.c, node.start().id)
        change(self.c, "add", 2)
        change(self.c, "add", 3, "--wait")

    def turn_over_wal(self):
        """Appends to a further log, until only the stores have the present records."""
        seq, leader = self.c.status()["last_seq"], Logs(self.t, self.c.leader())
        filler = self.admin.log(self.admin.create_log("filler", no_kv=True).name)

        def has_turned():
            filler.append(replog.put("", bytes(500_000)))
            self.cli("checkpoint").ok()
            return all(member.first_seq > seq for member in leader.status().members)

        wait(has_turned, 20, f"the WALs begin after seq {seq}")
        self.admin.delete_log("filler")

    # ---- Rights

    def issue_certificates(self, users):
        """Returns the Certificates, and the options of members for them."""
        keys = Certificates(self.t).for_cluster()
        for user in users:
            keys.tls("client", user, "--role", "logs").ok()
        return keys, [*keys.options("127.0.0.1"), "--access", str(self.access)]

    def use_certificates(self, keys):
        self.keys, self.c.cli_options = keys, keys.options(ADMIN)

    def write_access(self, rows):
        """Writes the rights of all rows, and waits until the members have read a changed file."""
        def counts():
            return [node.log().count("access_rules_read") for node in self.c.nodes]

        before = counts() if self.access.exists() else None
        new = self.access.with_suffix(".new")
        roles = "".join(f"{row.name} = {row.role}\n" for row in rows)
        grants = "".join(f"{row.name} = {', '.join(row.grants)}\n" for row in rows)
        new.write_text(f"[certificates]\n{roles}[logs]\n{grants}")
        new.rename(self.access)
        if before:
            wait(lambda: all(now > n for now, n in zip(counts(), before)), 10, "the new rules")
