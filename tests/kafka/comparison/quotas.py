"""A sequence in which an administrator changes and lists quotas."""

import math
import struct

from comparison.sequence import Sequence, one_of, some_of

USER, CLIENT, IP = "user", "client-id", "ip"
PRODUCE, CONSUME = RATES = "producer_byte_rate", "consumer_byte_rate"
EXACT, DEFAULT, ANY = range(3)
NAMES = None, "a", "b", "CN=a b,O=%\xe4*"


def entity(*parts):
    return [{"entity_type": kind, "entity_name": name} for kind, name in parts]


def op(key, rate=None):
    """Without a rate, it removes the quota. The tests' schemas have the bits of a double."""
    bits = struct.unpack("q", struct.pack("d", rate or 0))[0]
    return {"key": key, "value": bits, "remove": int(rate is None)}


def component(kind, match_type, name=None):
    return {"entity_type": kind, "match_type": match_type, "match": name}


ODD_ENTITIES = {
    "no entity": entity(), "unknown type": entity(("x", "a")), "empty type": entity(("", "a")),
    "type twice": entity((USER, "a"), (USER, "b")), "same twice": entity((USER, "a"), (USER, "a")),
    "empty user": entity((USER, "")), "empty client": entity((CLIENT, "")),
    "empty client of a user": entity((USER, "a"), (CLIENT, "")),
    "named default": entity((USER, "<default>")), "longest name": entity((CLIENT, "n" * 255)),
    "long name": entity((USER, "n" * 256)), "address": entity((IP, "127.0.0.9")),
    "address of a user": entity((USER, "a"), (IP, "127.0.0.9"))}
ODD_OPS = {
    "no change": [], "unknown key": [op("colour", 1)], "empty key": [op("", 1)],
    "unknown key removed": [op("colour")], "key twice": [op(PRODUCE, 1e9), op(PRODUCE, 2e9)],
    "set and removed": [op(PRODUCE, 1e9), op(PRODUCE)], "removed twice": [op(PRODUCE)] * 2,
    "one bad rate": [op(PRODUCE, 5e9), op(CONSUME, -1)],
    "other kind": [op("request_percentage", 5000)],
    "other kind removed": [op("request_percentage"), op("controller_mutation_rate")],
    "kind of addresses": [op("connection_creation_rate", 5)],
    "kind of addresses removed": [op("connection_creation_rate")],
    **{f"rate {rate}": [op(CONSUME, rate)]
       for rate in (0, -1, 0.5, 1, 1000.5, 1000.0000001, 2.0**63, 1e19, math.inf, math.nan)}}
ODD_FILTERS = {
    "unknown type": [component("x", ANY)], "empty type": [component("", ANY)],
    "type twice": [component(USER, ANY), component(USER, DEFAULT)],
    "no name": [component(USER, EXACT)], "empty name": [component(CLIENT, EXACT, "")],
    "name of a default": [component(USER, DEFAULT, "a")],
    "name of any": [component(USER, ANY, "a")],
    "unknown match": [component(USER, 3)], "address": [component(IP, ANY)],
    "address of a user": [component(IP, ANY), component(USER, ANY)],
    "unknown type of a user": [component(USER, ANY), component("x", ANY)],
    "unknown type without a name": [component("x", EXACT)],
    "unknown type twice": [component("x", ANY)] * 2}


class Quotas(Sequence):
    n_steps, odd_share = 120, 0.5

    def run(self):
        super().run()
        self.remove_all()

    def remove_all(self):
        self.pair.settle()
        for server in self.pair.servers:
            server.call("AlterClientQuotas", 1, entries=[
                {"entity": quota.entity, "ops": [op(value["key"]) for value in quota["values"]]}
                for quota in server.call("DescribeClientQuotas", 1).entries])
        self.pair.settle()

    def steps(self):
        return [self.alter, self.describe]

    def alter(self):
        first = {"entity": entity(*((kind, one_of(*NAMES)) for kind in some_of((USER, CLIENT)))),
                 "ops": [op(key, one_of(None, 1e9, 2e9, 2.0**53)) for key in some_of(RATES)]}
        case, odd = self.case("AlterClientQuotas", {
            **{case: {"entity": odd} for case, odd in ODD_ENTITIES.items()},
            **{case: {"ops": odd} for case, odd in ODD_OPS.items()}, "entity twice": {}})
        if "entity" in odd:
            first["ops"] = [op(PRODUCE, 1e9)]
        second = {"entity": first["entity"] if case == "entity twice" else entity((USER, "z")),
                  "ops": [op(CONSUME, one_of(None, 3e9, 4e9))]}
        for validate_only in (1, 0):
            self.ask("AlterClientQuotas", case, entries=[first | odd, second],
                     validate_only=validate_only)
            n_before = self.pair.n_differences
            self.ask("DescribeClientQuotas", f"after {case}")
            if self.pair.n_differences > n_before:
                self.remove_all()

    def describe(self):
        case, components = self.case("DescribeClientQuotas", ODD_FILTERS, [
            component(kind, *one_of((ANY,), (ANY,), (DEFAULT,), (EXACT, one_of(*NAMES[1:]))))
            for kind in some_of((USER, CLIENT), 0)])
        self.ask("DescribeClientQuotas", case, components=components, strict=one_of(0, 1))
