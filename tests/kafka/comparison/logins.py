"""Compares whole logins. A transcript has the error of each step, and ends with the answer to a
request that only a user without rights gets."""

import base64
import hashlib
import hmac

import kafka_messages
from comparison import rights, schemas
from comparison.broker import PASSWORD, USER
from comparison.sequence import USUAL, deal
from kafka_wire import Connection, pack

MECHANISMS = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}
NONCE, ODD_USER = "abcdef", "a=b,c"
BARE = None  # instead of a version of SaslAuthenticate: after SaslHandshake 0, no headers are sent

# What a login does differently.
OF_ALL = {USUAL: {}, "wrong password": {"password": "wrong"}, "unknown user": {"user": "nobody"},
          "no user": {"user": ""}, "acts as itself": {"acts_as": USER},
          "acts as another": {"acts_as": "bob"}, "empty message": {"first": b""},
          "noise": {"first": b"\xff,,\0"}, "second handshake": {"then": "SaslHandshake"},
          "second login": {"then": "SaslAuthenticate"}, "unfinished": {"is_unfinished": True}}
OF_PLAIN = {"no password": {"password": ""}, "four parts": {"password": PASSWORD + "\0x"}}
OF_SCRAM = {"escaped name": {"user": "a=3Db=2Cc"}, "bad escape": {"user": "a=b"},
            "extension": {"extension": ",x=y"}, "token": {"extension": ",tokenauth=true"},
            "could bind": {"binding": "y"}, "binds": {"binding": "p=tls-unique"},
            "other nonce": {"nonce": "x{}"}, "repeated nonce": {"nonce": NONCE + "{}"},
            "no proof": {"proof": ""}, "short proof": {"proof": "AAAA"},
            "one mechanism": {"user": "bob"}}


def encoded(data):
    return base64.b64encode(data).decode()


class Login:
    def __init__(self, port, mechanism, version=2, **odd):
        self.k, self.mechanism, self.version, self.odd = Connection(port), mechanism, version, odd
        self.user, self.password = odd.get("user", USER), odd.get("password", PASSWORD)
        self.steps = []

    def call(self, api, version, **request):
        reply = kafka_messages.call(self.k, schemas.api(api), version, **request)
        self.steps.append(str(reply.error_code))
        return reply

    def send(self, message):
        """Returns the answer, or None after an error."""
        if self.version is not BARE:
            reply = self.call("SaslAuthenticate", self.version, auth_bytes=message)
            return None if reply.error_code else reply.auth_bytes
        self.k.socket.sendall(pack("y", message))
        if len(size := self.k.input.read(4)) < 4:
            raise ConnectionError("the server has closed the connection")
        self.steps.append("0")
        return self.k.input.read(int.from_bytes(size, "big"))

    def plain(self):
        message = f"{self.odd.get('acts_as', '')}\0{self.user}\0{self.password}".encode()
        return self.send(self.odd.get("first", message)) == b""

    def scram(self):
        """Returns true if the server has proved that it knows the password."""
        odd, name = self.odd, MECHANISMS[self.mechanism]
        header = f"{odd.get('binding', 'n')},{'a=' + odd['acts_as'] if 'acts_as' in odd else ''},"
        first = f"n={self.user},r={NONCE}{odd.get('extension', '')}"
        if (challenge := self.send(odd.get("first", (header + first).encode()))) is None:
            return False
        given = dict(part.split("=", 1) for part in challenge.decode().split(","))
        final = f"c={encoded(header.encode())},r={odd.get('nonce', '{}').format(given['r'])}"
        salted = hashlib.pbkdf2_hmac(name, self.password.encode(), base64.b64decode(given["s"]),
                                     int(given["i"]))
        text = f"{first},{challenge.decode()},{final}".encode()
        key, server_key = (hmac.digest(salted, use, name) for use in (b"Client Key", b"Server Key"))
        signature = hmac.digest(hashlib.new(name, key).digest(), text, name)
        proof = odd.get("proof", encoded(bytes(a ^ b for a, b in zip(key, signature))))
        return (self.send(f"{final},p={proof}".encode())
                == f"v={encoded(hmac.digest(server_key, text, name))}".encode())

    def log_in(self):
        reply = self.call("SaslHandshake", int(self.version is not BARE), mechanism=self.mechanism)
        self.mechanisms = reply.mechanisms
        return (not reply.error_code and not self.odd.get("is_unfinished")
                and (self.plain if self.mechanism == "PLAIN" else self.scram)())

    def transcript(self):
        self.mechanisms = None
        try:
            if self.log_in():
                self.steps.append("in")
            if then := self.odd.get("then"):
                self.call(then, 1, **({"mechanism": "PLAIN"} if then == "SaslHandshake" else {}))
            self.call("DescribeAcls", 3, **rights.EVERY_ACL)
        except ConnectionError:
            self.steps.append("closed")
        self.k.close()
        return {"mechanisms": self.mechanisms, "steps": " ".join(self.steps)}


def add_users(pair):
    for name, mechanism in ((USER, 1), (USER, 2), (ODD_USER, 1), (ODD_USER, 2), ("bob", 1)):
        pair.finish(pair.send("AlterUserScramCredentials", 0, USUAL, {
            "upsertions": [rights.credential(name, mechanism, PASSWORD)]}))


def compare(pair, ports):
    """`ports` take logins. No user may have an ACL."""
    add_users(pair)
    cases = {"PLAIN": OF_ALL | OF_PLAIN} | dict.fromkeys(MECHANISMS, OF_ALL | OF_SCRAM) | {
        name: {"unknown mechanism": {}} for name in ("GSSAPI", "plain", "")}
    for mechanism, oddities in cases.items():
        for case, odd in oddities.items():
            versions = pair.offered["SaslAuthenticate"]
            for version in (BARE, *(versions if case == USUAL else [deal("logins", versions)])):
                api = ("SaslHandshake", 0) if version is BARE else ("SaslAuthenticate", version)
                pair.compared |= {api, ("SaslHandshake", int(version is not BARE))}
                pair.compare(f"{api[0]} {api[1]} ({mechanism}, {case})", *(
                    Login(port, mechanism, version, **odd).transcript() for port in ports))
