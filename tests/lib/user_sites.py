"""Clusters with users and ACLs, and single attempts of a user at both ports of one member."""

import contextlib

from certificates import Certificates
from harness import Cluster, becomes, equal, wait
from kafka_clusters import add_port
from kafka_wire import SASL_AUTHENTICATE, Connection, pack
from named_logs import Logs
from stock_grpc import OWN_CONNECTION, grpc, outcome, tls_channel

PASSWORD = "Tr0ub4dor:and-3"
WRONG_LOGIN, CLOSED = 58, "closed"  # the results of a login at the Kafka port, apart from 0
CLUSTER_DENIED, POLICY = 31, 44


def token_of(user, password=PASSWORD):
    return f"{user}:{password}"


def acl_fields(user, topic, operation=3):
    """Returns an item of CreateAcls, by default for READ."""
    return {"resource_type": 2, "resource_name": topic, "principal": f"User:{user}", "host": "*",
            "operation": operation, "permission_type": 3}


def or_closed(request):
    try:
        return request()
    except TimeoutError:
        raise
    except OSError:
        return CLOSED


def turn_over_wal(site):
    """Appends until only the stores have the users, ACLs and quotas."""
    def has_turned():
        logs.fill("", 300)
        site.c.cli("truncate", "--upto", site.c.status()["commit_seq"], "--yes").ok()
        site.c.cli("checkpoint").ok()
        return all(member.first_seq > seq for member in logs.status().members)

    seq = site.c.status()["last_seq"]
    logs = Logs(site.t, channel=site.channel(site.c.leader(), "client"))
    wait(has_turned, 20, "short WALs")


class Site:
    """A cluster that is not started yet. Its members have all three ports."""

    def __init__(self, t, size=1, extra=(), keys=True):
        self.t, self.keys = t, Certificates(t).for_cluster() if keys is True else keys
        self.c = t.cluster(size, extra, http=True, start=False, calm=size > 1, tls=self.keys)
        for node in self.c.nodes:
            add_port(node)

    def start(self, *logs):
        """Starts the cluster, and creates logs that have the key "k"."""
        self.c.start().ready()
        for log in logs:
            self.c.cli("log", "create", log).ok()
            self.c.cli("--log", log, "append", "k", "v").ok()
        return self

    def go_on_with(self, node):
        """Replaces the cluster by the new one that a node's directory has."""
        node.members, node.extra = f"{node.id}={node.address}", list(self.c[1].extra)
        node.kafka_port, options = self.c[1].kafka_port, self.c.cli_options
        self.c = Cluster(self.t, [node.start()])
        self.c.cli_options = options
        self.c.leader()

    # ---- The administrator

    def set_user(self, name, password=PASSWORD, *args, **options):
        return self.c.cli("user", "set", name, *args, stdin=password.encode(), **options)

    def acl(self, text, **options):
        return self.c.cli("acl", *text.split(), **options)

    def add(self, name, rights):
        self.set_user(name).ok()
        self.acl(f"add {name} {rights}").ok()

    def users(self):
        return sorted({row["name"] for row in self.c.cli("user", "list").ok().json})

    # ---- Clients

    def cli(self, token, *args, at=None, stdin=None, replog=None):
        """Runs a command with a token."""
        return self.t.run("env", f"REPLOG_TOKEN={token}", replog or self.t.replog, "--json", "-e",
                          at.address if at else self.c.endpoints, *self.keys.options(None), *args,
                          stdin=stdin)

    def channel(self, node, certificate=None, plain=False):
        if plain or not self.keys:
            return grpc.insecure_channel(node.address, OWN_CONNECTION)
        return tls_channel(self.keys, node, certificate)

    def logs(self, node, token):
        """Returns the methods of one member, which are called without retries."""
        credentials = grpc.composite_channel_credentials(
            grpc.ssl_channel_credentials(self.keys.read("ca.crt")),
            grpc.access_token_call_credentials(token))
        return Logs(self.t, channel=grpc.secure_channel(node.address, credentials, OWN_CONNECTION))

    def get(self, node, token, log="orders", **how):
        """Returns the status of a stale get, which needs no other member."""
        with self.channel(node, **how) as channel:
            request = b"\x0a\x01k\x10\x01\x7a%c%s" % (len(log), log.encode())
            metadata = [("authorization", f"Bearer {token}")] if token else []
            return outcome(channel, "/replog.v1.Logs/Get", metadata, request)[0]

    def await_get(self, token, wanted, log="orders", nodes=None, **how):
        for node in nodes or self.c.nodes:
            becomes(lambda: self.get(node, token, log, **how), wanted, 5,
                    f"the get of {token} in {log} at member {node.id}")

    def connect(self, node, certificate=None, plain=False):
        if context := self.keys and not plain and self.keys.client_context(certificate):
            context.set_alpn_protocols([])
        return Connection(node.kafka_port, context, node.host)

    def try_login(self, k, user, password=PASSWORD):
        def log_in():
            return k.handshake("PLAIN")[0] or k.send(
                SASL_AUTHENTICATE, 0, pack("y", f"\0{user}\0{password}")).receive("hsy")[0]

        return or_closed(log_in)

    def login(self, node, user, password=PASSWORD, **how):
        """Returns the result of a login at the Kafka port."""
        with contextlib.closing(self.connect(node, **how)) as k:
            return self.try_login(k, user, password)

    def kafka(self, node, user):
        equal(self.try_login(k := self.connect(node), user), 0, f"the login of {user}")
        return k
