"""Sequences in which an administrator changes and lists ACLs and users."""

import hashlib

from comparison.sequence import Sequence, one_of

ANY = 1
TOPIC, GROUP, CLUSTER, TXN, TOKEN, USER = range(2, 8)
MATCH, LITERAL, PREFIXED = range(2, 5)
DENY, ALLOW = 2, 3
(ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS,
 IDEMPOTENT_WRITE, CREATE_TOKENS, DESCRIBE_TOKENS, TWO_PHASE_COMMIT) = OPERATIONS = range(2, 16)
CLUSTER_NAME = "kafka-cluster"
EVERY_ACL = {"resource_type_filter": ANY, "pattern_type_filter": ANY, "operation": ANY,
             "permission_type": ANY}
HASHES = {1: "sha256", 2: "sha512"}  # by the number of the mechanism
ITERATIONS = 4096


def acl(resource, name, operation, permission=ALLOW, principal="User:ann", host="*"):
    """A name such as "pay*" is a prefix."""
    is_prefix = len(name) > 1 and name.endswith("*")
    return {"resource_type": resource, "resource_name": name[:-1] if is_prefix else name,
            "resource_pattern_type": PREFIXED if is_prefix else LITERAL, "principal": principal,
            "host": host, "operation": operation, "permission_type": permission}


def credential(name, mechanism, password="secret", iterations=ITERATIONS):
    salted = hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), b"salt", iterations)
    return {"name": name, "mechanism": mechanism, "iterations": iterations, "salt": b"salt",
            "salted_password": salted}


def odd_numbers(*fields):
    """Kafka closes the connection after the number 0."""
    return {f"{field} {n}": {field: n} for field in fields for n in (ANY, 99)}


class Acls(Sequence):
    n_steps, odd_share = 60, 0.4
    NAMES, PRINCIPALS = ("pay", "payroll", "*", "\xe4"), ("User:ann", "User:*", "User:CN=a,O=b")
    HOSTS = "*", "*", "10.0.0.1"

    def run(self):
        for server in self.pair.servers:
            server.call("DeleteAcls", 3, filters=[EVERY_ACL])
        super().run()

    def steps(self):
        return [self.create, self.create, self.create, self.describe, self.describe, self.delete]

    def some_acl(self):
        resource = one_of(TOPIC, TOPIC, TOPIC, GROUP, CLUSTER, TXN, TOKEN, USER)
        return acl(resource, CLUSTER_NAME if resource == CLUSTER else one_of(*self.NAMES),
                   one_of(READ, READ, one_of(*OPERATIONS)), one_of(ALLOW, ALLOW, DENY),
                   one_of(*self.PRINCIPALS), one_of(*self.HOSTS)) | {
                       "resource_pattern_type": one_of(LITERAL, PREFIXED)}

    def create(self):
        case, odd = self.case("CreateAcls", odd_numbers(
            "resource_type", "resource_pattern_type", "operation", "permission_type") | {
            "match": {"resource_pattern_type": MATCH}, "no name": {"resource_name": ""},
            "other cluster": {"resource_type": CLUSTER, "resource_name": "other"},
            "long name": {"resource_type": GROUP, "resource_name": "n" * 256},
            "no principal": {"principal": ""}, "no type": {"principal": "ann"},
            "other type": {"principal": "Group:a"}, "no user": {"principal": "User:"},
            "no host": {"host": ""}, "host name": {"host": "localhost"}, "IPv6": {"host": "::1"},
            "network": {"host": "10.0.0.0/8"}, "network of IPv6": {"host": "fd00::/8"},
            "wide network": {"host": "10.0.0.0/33"}, "named network": {"host": "a/8"},
            "twice": {}, "none": {}})
        first = self.some_acl() | odd
        self.ask("CreateAcls", case, creations={"twice": [first] * 2, "none": []}.get(
            case, [first, self.some_acl()]))

    def some_filter(self, api):
        case, odd = self.case(api, odd_numbers(*EVERY_ACL) | {
            "all": {}, "empty name": {"resource_name_filter": ""},
            "empty principal": {"principal_filter": ""}, "empty host": {"host_filter": ""}})
        return case, EVERY_ACL if case == "all" else {
            "resource_type_filter": one_of(ANY, ANY, TOPIC, GROUP),
            "resource_name_filter": one_of(None, "payroll2", "p", *self.NAMES),
            "pattern_type_filter": one_of(ANY, MATCH, MATCH, LITERAL, PREFIXED),
            "principal_filter": one_of(None, None, None, *self.PRINCIPALS),
            "host_filter": one_of(None, None, None, *self.HOSTS),
            "operation": one_of(ANY, ANY, ANY, ALL, READ, DESCRIBE),
            "permission_type": one_of(ANY, ANY, ALLOW, DENY)} | odd

    def describe(self):
        case, request = self.some_filter("DescribeAcls")
        self.ask("DescribeAcls", case, **request)

    def delete(self):
        case, first = self.some_filter("DeleteAcls")
        self.ask("DeleteAcls", case, filters=[first, one_of(first, EVERY_ACL | {
            "resource_type_filter": TXN})])
        self.ask("DescribeAcls", **EVERY_ACL)


class Users(Sequence):
    n_steps, odd_share = 40, 0.5
    NAMES = "u", "v", "a=b,c \xe4"

    def run(self):
        for server in self.pair.servers:
            for user in server.call("DescribeUserScramCredentials", 0).results:
                for info in user.credential_infos:
                    server.call("AlterUserScramCredentials", 0,
                                deletions=[{"name": user.user, "mechanism": info.mechanism}])
        super().run()

    def steps(self):
        return [self.set, self.set, self.delete, self.describe, self.describe]

    def set(self):
        name, mechanism = one_of(*self.NAMES), one_of(*HASHES)
        first = credential(name, mechanism, iterations=one_of(ITERATIONS, 5000, 16384))
        case, odd = self.case("AlterUserScramCredentials", {
            "no name": {"name": ""}, "long name": {"name": "n" * 128},
            "mechanism 0": {"mechanism": 0}, "mechanism 3": {"mechanism": 3},
            "few iterations": {"iterations": 4095}, "many iterations": {"iterations": 16385},
            "negative iterations": {"iterations": -1}, "no salt": {"salt": b""},
            "short hash": {"salted_password": b"x"}, "twice": {}, "both mechanisms": {},
            "also deleted": {}})
        second = {"twice": first, "both mechanisms": credential(name, 3 - mechanism)}.get(
            case, credential("w", mechanism))
        self.ask("AlterUserScramCredentials", case, upsertions=[first | odd, second],
                 deletions=[{"name": name, "mechanism": mechanism}] * (case == "also deleted"))

    def delete(self):
        case, odd = self.case("deletions of users", {
            "no name": {"name": ""}, "mechanism 0": {"mechanism": 0}, "twice": {}, "none": {}})
        first = {"name": one_of(*self.NAMES), "mechanism": one_of(*HASHES)} | odd
        self.ask("AlterUserScramCredentials", case,
                 deletions=[first] * {"twice": 2, "none": 0}.get(case, 1))

    def describe(self):
        name = one_of(*self.NAMES)
        case, names = self.case("DescribeUserScramCredentials", {
            "all": None, "none": [], "twice": [name, name, "w"], "no name": [""]}, [name, "w"])
        self.ask("DescribeUserScramCredentials", case,
                 users=names and [{"name": name} for name in names])
