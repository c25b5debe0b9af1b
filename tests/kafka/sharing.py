"""Runs the programs of sharers/, and collects their lines. sharers/sharer.py describes both."""

import collections

import clients
from flows import PATIENCE_S, Program
from harness import equal

TOP = clients.HERE / "sharers"
SHARERS = {"Java": lambda: clients.java(TOP / "Sharer.java", "client.xml"),
           "librdkafka": lambda: [*clients.python(), str(TOP / "sharer.py")],
           "franz-go": lambda: clients.franz(TOP / "sharer.go")}


class ShareConsumer(Program):
    def __init__(self, t, name, command):
        super().__init__(t, name, command)
        self.counts = collections.defaultdict(list)  # of the deliveries of each key
        self.confirmed, self.errors = set(), []

    def update(self):
        for event, *words in self.new_lines():
            if event == "record":
                self.counts[words[0]].append(int(words[1]))
            elif event == "confirmed":
                self.confirmed.add(words[0])
            else:
                self.errors.append(" ".join(words))
        return self

    def close(self):
        self.may_end = True
        self.process.stdin.close()
        equal(self.process.wait(PATIENCE_S), 0, f"the status of {self.name}")
        return self.update()
