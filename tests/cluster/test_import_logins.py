"""Tests the logins of replog-import at a real broker."""

import base64
import http.server
import json
import pathlib
import threading
import time
import types

import pytest

import clients
import moving
from drivers import Confluent, background, properties
from harness import equal, free_port, wait
from importing import Broker, Import, findings
from kafka_clusters import kafka_cluster
from kafka_wire import numbered

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]  # the first test installs Kafka
MODULES = "org.apache.kafka.common.security"


def secured(t, jaas, *settings, java=None):
    """Returns a client with all rights, and the address for the mechanisms in `jaas`. Each login
    there expires after a second."""
    address = f"127.0.0.1:{free_port()}"
    old = Confluent(types.SimpleNamespace(nodes=[Broker(
        t, f"sasl.enabled.mechanisms={','.join(jaas)}", "connections.max.reauth.ms=1000",
        "listener.security.protocol.map="
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        *(f"listener.name.sasl_plaintext.{name.lower()}.sasl.jaas.config={text};"
          for name, text in jaas.items()),
        *settings, listeners=f",SASL_PLAINTEXT://{address}", java=java)]))
    old.write(old.create("a"), numbered(5), enable_idempotence=True)
    return old, address


def import_with(t, old, c, address, **entries):
    return Import(t, old, c, "--from", properties(
        t, "source", bootstrap_servers=address, security_protocol="SASL_PLAINTEXT", **entries))


def check_run_outlasts_its_login(imp):
    imp.start().await_copied()
    time.sleep(2)
    end = imp.old.write("a", numbered(1))[0].offset + 1
    wait(lambda: imp.c.cli("log", "list", "a").ok().json[0]["appended_records"] == end, 60,
         "the next record", 0.2)
    equal((imp.stop(), imp.said("waiting")), (0, []), "the status and the outages of `run`")


def test_scram_works_with_kafka_4_and_the_librdkafka_of_the_system(t):
    old, address = secured(t, dict.fromkeys(("SCRAM-SHA-256", "SCRAM-SHA-512"),
                                            f"{MODULES}.scram.ScramLoginModule required"))
    a, c, user = old.module.admin, kafka_cluster(t), "mover=a,b"
    for bits in (256, 512):
        scram = a.ScramCredentialInfo(getattr(a.ScramMechanism, f"SCRAM_SHA_{bits}"), 8192)
        old.admin.alter_user_scram_credentials(
            [a.UserScramCredentialUpsertion(user, scram, b"secret")])[user].result()

    def login(bits, password):
        return import_with(t, old, c, address, sasl_mechanism=f"SCRAM-SHA-{bits}",
                           sasl_jaas_config=f'{MODULES}.scram.ScramLoginModule required '
                           f'username="{user}" password="{password}";')

    wait(lambda: login(512, "secret").call("plan").rc == 0, 60, "the first login", 0.5)
    login(512, "wrong").call("plan").fails("UNAUTHENTICATED", "invalid credentials")
    check_run_outlasts_its_login(imp := login(256, "secret"))
    equal(list(findings(imp.call("finish").ok(), "proved")), ["a"], "the proved topics")


class Tokens(http.server.BaseHTTPRequestHandler):
    """Gives out tokens without a signature, which Kafka takes by default."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        parts = {"alg": "none"}, {"sub": "mover", "iat": int(time.time()) - 60,
                                  "exp": int(time.time()) + 3600}
        token = b"".join(base64.urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=") + b"."
                         for part in parts)
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"access_token": token.decode()}).encode())


def start_kerberos(t, env):
    """Starts a realm with the keys of the mover and the broker in the file "keytab"."""
    tools, port = pathlib.Path(env["LD_LIBRARY_PATH"]).parent, free_port()
    (conf := pathlib.Path(t.dir, "krb5.conf")).write_text(
        "[libdefaults]\ndefault_realm = TEST\nudp_preference_limit = 1\nrdns = false\n"
        "dns_canonicalize_hostname = false\nqualify_shortname = \"\"\n"
        f"[realms]\nTEST = {{\nkdc = 127.0.0.1:{port}\nkdc_listen = 127.0.0.1:{port}\n"
        f"kdc_tcp_listen = 127.0.0.1:{port}\ndatabase_name = {t.dir}/realm\n"
        f"key_stash_file = {t.dir}/stash\n}}\n"
        f"[dbmodules]\ndb_module_dir = {tools}/lib/krb5/plugins/kdb\n")
    own = {"KRB5_CONFIG": str(conf), "KRB5_KDC_PROFILE": str(conf),
           "KRB5CCNAME": f"{t.dir}/tickets", "SASL_PATH": f"{tools}/lib/sasl2",
           "PATH": f"{tools}/bin:{tools}/sbin:{env['PATH']}"}
    setting = ["env", *(f"{name}={value}" for name, value in own.items())]
    t.run(*setting, "kdb5_util", "create", "-s", "-P", "secret").ok()
    for name in ("mover", "kafka/127.0.0.1"):
        for query in (f"addprinc -randkey {name}", f"ktadd -k {t.dir}/keytab {name}"):
            t.run(*setting, "kadmin.local", "-q", query).ok()
    background(t, "kerberos", *setting, "krb5kdc", "-n")
    return env | own


def test_kerberos_and_oauth_work_with_the_entries_of_librdkafka(t):
    env, java = start_kerberos(t, moving.with_new_librdkafka()), clients.java()
    old, address = secured(t, {
        "GSSAPI": "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true "
        f'storeKey=true keyTab="{t.dir}/keytab" principal="kafka/127.0.0.1@TEST"',
        "OAUTHBEARER": f"{MODULES}.oauthbearer.OAuthBearerLoginModule required "
        'unsecuredLoginStringClaim_sub="kafka"'}, "sasl.kerberos.service.name=kafka",
        java=[java[0], f"-Djava.security.krb5.conf={env['KRB5_CONFIG']}", *java[1:]])
    c, tokens = kafka_cluster(t), http.server.HTTPServer(("127.0.0.1", 0), Tokens)
    threading.Thread(target=tokens.serve_forever, daemon=True).start()
    for entries in ({"sasl_mechanism": "GSSAPI", "sasl_kerberos_principal": "mover",
                     "sasl_kerberos_keytab": f"{t.dir}/keytab"},
                    {"sasl_mechanism": "OAUTHBEARER", "sasl_oauthbearer_method": "oidc",
                     "sasl_oauthbearer_client_id": "mover", "sasl_oauthbearer_client_secret": "s",
                     "sasl_oauthbearer_token_endpoint_url":
                     f"http://127.0.0.1:{tokens.server_port}"}):
        imp = import_with(t, old, c, address, **entries)
        imp.env = env
        check_run_outlasts_its_login(imp)
    tokens.shutdown()
