"""The base of the random sequences of requests.

A request is either "usual", or has one oddity, whose name is its case in differences.txt.
"""

import collections
import contextlib
import random

from comparison.pair import TIMEOUT_MS, Diverged

USUAL = "usual"
ODD_PLACES = {"missing topic": ("missing", 0), "missing partition": ("a", 99),
              "negative partition": ("a", -1), "invalid name": ("a b", 0)}
_decks = collections.defaultdict(list)


def deal(deck, options):
    """Returns a random option. A deck repeats none before it has dealt all."""
    cards = _decks[deck, len(options)]
    if not cards:
        cards += random.sample(range(len(options)), len(options))
    return list(options)[cards.pop()]


def one_of(*options):
    return random.choice(options)


def some_of(options, least=1):
    return random.sample(list(options), random.randint(least, min(len(options), 3)))


def configs(settings):
    return [{"name": name, "value": value} for name, value in settings.items()]


def new_topic(name, n_partitions=1, settings=None):
    return {"name": name, "num_partitions": n_partitions, "replication_factor": 1,
            "configs": configs(settings or {})}


def topics_of(places, fields=None):
    """Returns the array of topics for these places, each a topic and a partition. fields(place)
    returns the further fields of a partition. Without it, partitions are plain numbers."""
    topics = collections.defaultdict(list)
    for place in places:
        topics[place[0]].append({"partition_index": place[1], **fields(place)} if fields
                                else place[1])
    return [{"name": name, "partitions": partitions} for name, partitions in topics.items()]


class Sequence:
    """Begins with two empty servers. A subclass has steps(), which returns its methods."""

    n_steps = 60
    odd_share = 0.3

    def __init__(self, pair):
        self.pair = pair

    def first_topics(self):
        return [new_topic("a", 2), new_topic("b", 4)]

    def run(self):
        print("----", type(self).__name__, file=self.pair.trace)
        self.pair.clear()
        with contextlib.suppress(Diverged):
            self.ask("CreateTopics", topics=self.first_topics(), timeout_ms=TIMEOUT_MS)
            for _ in range(self.n_steps):
                deal(type(self), self.steps())()

    def version(self, api, lowest=0):
        return deal(api, [v for v in self.pair.offered[api] if v >= lowest])

    def case(self, deck, oddities, usual=None):
        """Returns the name of a case, and its value."""
        if random.random() < self.odd_share:
            return deal((deck, "cases"), oddities.items())
        return USUAL, {} if usual is None else usual

    def all_places(self):
        return [(name, i) for name, (_, n) in self.pair.topics.items() for i in range(n)]

    def places(self, deck, oddities=None):
        """Returns a case, some partitions, and the value of the case if it is in `oddities`."""
        case, odd = self.case(deck, ODD_PLACES | (oddities or {}))
        places = some_of(self.all_places())
        return (case, [*places, odd], {}) if case in ODD_PLACES else (case, places, odd)

    def send(self, api, case=USUAL, /, version=None, **request):
        return self.pair.send(api, self.version(api) if version is None else version, case, request)

    def ask(self, api, case=USUAL, /, **request):
        """Compares the replies to a request, and returns that of Kafka."""
        return self.pair.finish(self.send(api, case, **request))[0].kafka
