"""Tests the patterns with which members of KIP-848 subscribe."""

import pathlib
import random
import re

import clients
import kafka_groups as groups
from harness import check, equal
from kafka_clusters import connect, kafka_cluster
from kafka_consumers import INVALID_PATTERN, Consumer, described, settle

NAMES = [*"abkSKB15_-", "aa", "ab", "ba", "bK", "a.b", "a-1", "a_b", "aaa", "abab", ".a", "1.5",
         "k-S", "a" * 122, "ab" * 61]
CHARS = (*"aabbkSK15_-", ".", r"\.", r"\-", r"\_", r"\w", r"\W", r"\d", r"\D", r"\s", r"\S", r"\pL",
         r"\PL", r"\p{Lu}", r"\p{^Nd}", r"\P{^P}", r"\p{Greek}", r"\p{Common}", r"\pN", r"\x61",
         r"\x{062}", r"\141", r"\55", r"\0", r"\v", "\u212a", "\u017f", "\\\u00fc")
IN_CLASSES = (*CHARS, *"---^[]", "a-k", "A-Z", "+-.", "0-\u0200", "[:alpha:]", "[:^lower:]",
              "[:punct:]", "[:word:]", "[:xdigit:]", "[:", ":]")
REPETITIONS = (*"**++??", "*?", "+?", "{2}", "{0}", "{1,}", "{0,2}", "{2,3}?", "{61}", "{122}",
               "{123}", "{0,121}", "{3,1000}")
ODD = (*"^$^$|(){}*]\\", r"\b", r"\B", r"\A", r"\z", r"\Z", r"\1", r"\8", r"\C", r"\E", r"\Qa.\E",
       r"\Q\E", r"\Q", r"\x{110000}", r"\x6", r"\p", r"\p{Alpha}", "(?i)", "(?-i)", "(?)", "(?-)",
       "(?msU)", "(?i-i)", "(?=a)", "{,2}", "{01}", "{1001}", "{2,1}", "{1")
# What RE2 refuses although RE2J accepts it: a part of the pattern, and of the error.
LIMITS = ((r"\\[pP].*\d\d}", "too large"), (r"\d\d}.*\d}", "invalid repetition size"),
          (r"\\[^\0-\x7f]", "invalid escape sequence"))


def draw_pattern(depth=0):
    """Has no group with a large count, which could exceed the limit of a pattern."""
    def item():
        kind, repetition = random.random(), random.choice(("",) * 20 + REPETITIONS)
        if kind < 0.5:
            return random.choice(CHARS) + repetition
        if kind < 0.65:
            members = "".join(random.choices(IN_CLASSES, k=random.randint(1, 3)))
            return f"[{random.choice(('', '', '^'))}{members}]{repetition}"
        if kind < 0.85 and depth < 2:
            start = random.choice(("", "", "?:", "?i:", "?-i:", f"?P<n{random.getrandbits(40)}>",
                                   f"?<n{random.getrandbits(40)}>"))
            return f"({start}{draw_pattern(depth + 1)}){random.choice(('', *REPETITIONS[:13]))}"
        return random.choice(ODD) + repetition

    return "|".join("".join(item() for _ in range(random.choice((0, 1, 1, 1, 2, 2, 3))))
                    for _ in range(random.choice((1, 1, 2))))


def topics_of(member):
    settle(member)
    (found,) = described(member.k, member.group).members
    return sorted(topic.topic_name for topic in found.assignment.topic_partitions)


def test_random_patterns_match_what_re2j_matches(t):
    k = connect(kafka_cluster(t))
    for name in NAMES:
        k.create(name)
    patterns = [pattern for _ in range(2000) if (pattern := draw_pattern())]
    (path := pathlib.Path(t.dir, "patterns")).write_text("\n".join(patterns), "utf-8")
    result = t.run(*clients.java(clients.HERE / "Re2j.java"), path, *NAMES).ok()
    lines = result.out.decode().splitlines()
    valid = [(p, line.split()) for p, line in zip(patterns, lines, strict=True) if line != "!"]
    check(sum(bool(names) for _, names in valid) > 500, "too few patterns match a name")
    settle(member := Consumer(k, "g", "m"))
    n_refused = 0
    for pattern, names in valid:
        error = member.beat(subscribed_topic_regex=pattern)
        if error == INVALID_PATTERN and any(
                re.search(part, pattern) and words in member.reply.error_message
                for part, words in LIMITS):
            n_refused += 1
            continue
        equal((error, topics_of(member)), (0, sorted(names)), f"the topics of {pattern}")
    check(n_refused < len(valid) / 8, f"{n_refused} of {len(valid)} patterns were refused")


def test_no_later_topic_ends_a_member(t):
    k = connect(kafka_cluster(t)).create("eu.events")
    member = Consumer(k, "g", "m", subscribed_topic_regex=r"^(\w+\.?)+\.events")
    equal(topics_of(member), ["eu.events"], "the first topics")
    k.create("payment_notifications_of_today").create("us.events")
    equal(topics_of(member), ["eu.events", "us.events"], "the later topics")


def test_a_full_subscription_keeps_its_topics(t):
    k = connect(c := kafka_cluster(t)).create("a1")
    fields = {"subscribed_topic_names": [f"n{i}" for i in range(4095)],
              "subscribed_topic_regex": "a."}
    equal(topics_of(member := Consumer(k, "g", "m", **fields)), ["a1"], "the first topic")
    k.create("a2")
    equal((topics_of(member), Consumer(k, "h", "m", **fields).join()), (["a1"], groups.GROUP_FULL),
          "a running and a new member")
    check("no further topics for its pattern" in c[1].log(), "the log lacks the reason")
    equal((k.delete("a1"), topics_of(member)), (0, ["a2"]), "when there is room")
