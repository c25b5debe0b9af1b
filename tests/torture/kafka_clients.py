"""The faults of kill_loop.py and networks.py, while Java, librdkafka and franz-go produce and
consume through the port for Kafka. Each acknowledged record must be in its partition once, in the
order of its producer, and at the reported offset. No failed record may be there. Each consumer must
get the same records as `replog read`, without an error. Needs root.

In `flipped_bits`, the runs of all members are damaged, too.

In `three_groups`, the consumers are groups, whose members are also killed and paused. No group may
miss a record, and no member may begin below a commit that was acknowledged before its assignment.
`three_new_groups` does the same with the protocol of KIP-848.
"""

import collections
import concurrent.futures
import random
import signal
import threading
import time
import zlib

import clients
import kill_loop
import networks
from common import Loss, Torture, check, check_said, equal, sound, timed, verify, wait
from damage import flip_runs, run_files
from flows import Program
from harness import paused
from log_events import SET_ASIDE, check_unlogged

TOPIC, PARTITIONS, PORT = "torture", 4, 9092
BROKERS = ",".join(f"{networks.address(i)}:{PORT}" for i in (1, 2, 3))
LONG_KEY = "k" * 70_000  # clients send it, and members refuse it
PATIENCE_S = 30
GROUP_SIZES = {"Java": 2, "librdkafka": 3, "franz-go": 3}
Record = tuple[str, int]  # the key, and the CRC32 of the value


class Client(Program):
    def __init__(self, t: Torture, name: str, command: list[str]) -> None:
        super().__init__(t, name, command)
        t.children.append(self.process)


class Producer(Client):
    """Keys are NAME/NUMBER. The dictionaries have the records of this round, by their keys."""

    def __init__(self, t: Torture, name: str, program: list[str]) -> None:
        super().__init__(t, f"{name}-producer", [*program, "produce", BROKERS, TOPIC])
        self.rng, self.n_sent = random.Random(t.rng.getrandbits(48)), 0
        self.sent: dict[str, tuple[int, int]] = {}  # the partition and the CRC32
        self.answers: dict[str, list[str]] = {}
        self.may_fail: set[str] = set()

    def send(self, suffixes: list[str]) -> list[str]:
        """Sends a record for each suffix of a key, and returns the keys."""
        keys = [f"{self.name}/{n}{end}" for n, end in enumerate(suffixes, self.n_sent)]
        self.n_sent += len(keys)
        for key in keys:
            size = self.rng.choices((4, 50, 500, 10_000), (50, 40, 9, 1))[0]
            partition, value = self.rng.randrange(PARTITIONS), self.rng.randbytes(size).hex()
            self.sent[key] = partition, zlib.crc32(value.encode())
            self.process.stdin.write(f"{partition} {key} {value}\n".encode())
        self.process.stdin.flush()
        return keys

    def is_answered(self) -> bool:
        for outcome, key, *rest in self.new_lines():
            sound(key in self.sent and key not in self.answers, f"{key[:40]} has a further answer")
            self.answers[key] = [outcome, *rest]
        return len(self.answers) == len(self.sent)


class Consumer(Client):
    def __init__(self, t: Torture, name: str, program: list[str]) -> None:
        super().__init__(t, f"{name}-consumer",
                         [*program, "consume", BROKERS, TOPIC, str(PARTITIONS)])
        self.logs: list[list[Record]] = [[] for _ in range(PARTITIONS)]

    def has_read(self, logs: list[list[Record]]) -> bool:
        for kind, *words in self.new_lines():
            sound(kind == "record", f"{self.name} reports: {' '.join(words)}")
            key, (partition, offset, crc) = words[0], map(int, words[1:4])
            what = f"{self.name} got {key} at offset {offset} of partition {partition}"
            sound(offset == len(self.logs[partition]),
                  f"{what}, after {len(self.logs[partition])} records")
            sound(logs[partition][offset:offset + 1] == [(key, crc)], f"{what}: the log differs")
            self.logs[partition].append((key, crc))
        return self.logs == logs


class Member(Client):
    def __init__(self, t: Torture, name: str, command: list[str]) -> None:
        super().__init__(t, name, command)
        self.floors: dict[int, int] = {}  # by partition: the last commit before the assignment
        self.positions: dict[int, int] = {}  # the next offset, after the first record


class Group:
    """`members` includes the killed ones, whose last lines count too."""

    def __init__(self, t: Torture, name: str, program: list[str], settings: list[str]) -> None:
        self.t, self.name, self.members = t, name, []
        self.command = [*program, "member", BROKERS, TOPIC, f"group.id={name}", *settings]
        self.seen: list[set[int]] = [set() for _ in range(PARTITIONS)]
        self.commits = [[(0, 0)] for _ in range(PARTITIONS)]  # the offset and the time in ms
        self.totals: dict[str, int] = collections.Counter()
        t.tallies.append(lambda: self.totals)
        for _ in range(GROUP_SIZES[name]):
            self.add()

    def add(self) -> None:
        self.members.append(Member(self.t, f"{self.name}-{len(self.members)}", self.command))

    def any_member(self) -> Member:
        return self.t.rng.choice([m for m in self.members if not m.may_end])

    def check_record(self, m: Member, logs: list[list[Record]], key: str, *numbers: str) -> None:
        partition, offset, crc = map(int, numbers[:3])
        what = f"{m.name} got {key} at offset {offset} of partition {partition}"
        sound(logs[partition][offset:offset + 1] == [(key, crc)], f"{what}: the log differs")
        floor, position = m.floors[partition], m.positions.get(partition, offset)
        sound(offset >= floor, f"{what}, although {floor} was committed before its assignment")
        sound(offset == position, f"{what}, instead of {position}")
        self.totals["starts after a commit"] += floor > 0 and partition not in m.positions
        self.totals["repeated" if offset in self.seen[partition] else "read"] += 1
        m.positions[partition] = offset + 1
        self.seen[partition].add(offset)

    def has_committed(self, logs: list[list[Record]]) -> bool:
        lines = [(m, line) for m in self.members for line in m.new_lines()]
        # Commits come first, because an assignment is compared with those of all members.
        for m, (kind, *words) in sorted(lines, key=lambda pair: pair[1][0] != "committed"):
            if kind == "committed":
                partition, offset, at_ms = map(int, words)
                self.commits[partition].append((offset, at_ms))
                self.totals["commits"] += 1
            elif kind == "assigned":
                partition, at_ms = map(int, words)
                m.floors[partition] = max(n for n, ms in self.commits[partition] if ms < at_ms)
                m.positions.pop(partition, None)
            elif kind != "revoked":
                sound(kind == "record", f"{m.name} reports: {' '.join(words)}")
                self.check_record(m, logs, *words)
        return all(max(commits)[0] == len(log) for commits, log in zip(self.commits, logs))

    def check_nothing_missed(self, logs: list[list[Record]]) -> None:
        for partition, (seen, log) in enumerate(zip(self.seen, logs)):
            missed = sorted({*range(len(log))} - seen)
            sound(not missed, f"{self.name} has missed {missed[:5]} of partition {partition}")


class KafkaLoop(kill_loop.KillLoop):
    EVENTS = (*(event for event in kill_loop.KillLoop.EVENTS if event[0] != "truncate"),
              ("any_network_fault", 5), ("isolate_leader", 4), ("hide_leader", 2),
              ("lose_replies", 4))
    # One of these begins each round, because clients back off during a series of faults.
    ERRORS = "majority_lost"  # that the members may log
    OPENINGS = ("lose_replies", "pause_followers", "isolate_leader", "kill_alone")

    def __init__(self, t: Torture) -> None:
        # The installation needs the network of the machine, and does not count as time.
        self.programs = {name: program() for name, program in clients.LOADS.items()}
        self.topic_tool = [*clients.java(), "org.apache.kafka.tools.TopicCommand"]
        t.begun = time.monotonic()
        super().__init__(t, "sync")
        self.net, self.is_running = networks.Net(t), False
        for node in self.cluster.nodes:
            node.host = networks.address(node.id)
            node.extra += ["--insecure", "--kafka-listen", f"{node.host}:{PORT}"]
            node.argv = lambda argv=node.argv, host=self.net.hosts[node.id]: host.inside + argv()
        self.cluster.set_members()
        self.logs: list[list[Record]] = [[] for _ in range(PARTITIONS)]  # from `replog read`
        self.totals: dict[str, int] = collections.Counter()
        self.needless_failures: list[str] = []  # fail the test at its end
        t.tallies.append(lambda: self.totals)

    # -- events

    def heal_later(self) -> None:
        time.sleep(self.rng.uniform(0.2, 3))
        self.net.heal()

    def any_network_fault(self) -> None:
        networks.draw_fault(self.rng, self.net)
        self.heal_later()

    def isolate_leader(self) -> None:
        """Clients still reach it, and it has their batches in doubt."""
        leader = self.leader()
        self.net.cut_both(*((leader.id, node.id) for node in self.cluster.others(leader)))
        self.heal_later()

    def pause_followers(self) -> None:
        """Only the former leader answers the clients, and it knows no successor."""
        with paused(self.cluster.others(self.leader())):
            time.sleep(4)
        self.counts["pauses"] += 2

    def hide_leader(self) -> None:
        self.net.cut_both((self.leader().id, networks.CLIENTS))
        self.heal_later()

    def lose_replies(self) -> None:
        """The leader commits batches, and dies before their replies arrive. Its successor must
        recognize their retries."""
        leader = self.leader()
        self.net.cut((leader.id, networks.CLIENTS))
        time.sleep(self.rng.uniform(0.1, 0.5))
        self.kill(leader)
        self.net.heal()

    def look(self) -> None:
        """The logs are checked after each round."""

    # -- checks

    def read_new(self) -> dict[str, list[tuple[int, int, int]]]:
        """Returns the partition, offset and CRC32 of each copy of each key of this round."""
        found = collections.defaultdict(list)
        for partition, log in enumerate(self.logs):
            name = f"{TOPIC}#{partition}"
            for r in self.cluster.read("--log", name, "--from-offset", len(log)):
                sound(r["offset"] == len(log), f"{name} has offset {r['offset']} for {len(log)}")
                log.append((r["key"], zlib.crc32(r["value"].encode())))
                found[r["key"]].append((partition, r["offset"], log[-1][1]))
        return found

    def check_producer(self, p: Producer, found: dict[str, list[tuple[int, int, int]]]) -> None:
        """Removes its records from `found`."""
        last_offsets = [-1] * PARTITIONS
        for key, (partition, crc) in p.sent.items():
            (outcome, *words), copies = p.answers[key], found.pop(key, [])
            what = f"{key[:40]} is {outcome} ({' '.join(words)}), and in the log at {copies}"
            self.totals[outcome] += 1
            self.totals["lost"] += outcome == "acknowledged" and not copies
            self.totals["doubled"] += len(copies) > 1
            if outcome == "acknowledged":
                is_implied = words[1] == "None" and bool(copies)
                self.totals["acknowledged without an offset"] += is_implied
                offset = copies[0][1] if is_implied else int(words[1].replace("None", "-1"))
                sound(copies == [(partition, offset, crc)] and int(words[0]) == partition, what)
                sound(offset > last_offsets[partition], f"{what}: before an earlier record")
                last_offsets[partition] = offset
            else:
                sound(len(copies) <= (outcome == "unknown"), what)
                self.needless_failures += [what] * (key not in p.may_fail)
        p.sent, p.answers, p.may_fail = {}, {}, set()

    def check_round(self) -> None:
        self.cluster.wait_equal(PATIENCE_S)
        found = self.read_new()
        for producer in self.producers:
            self.check_producer(producer, found)
        sound(not found, f"unexpected records: {[*found.items()][:5]}")
        for consumer in self.consumers:
            wait(lambda: consumer.has_read(self.logs), PATIENCE_S,
                 f"{consumer.name} reaches the end", 0.2, Loss)

    # -- rounds

    def write(self, producer: Producer) -> None:
        while self.is_running:
            producer.send([""] * producer.rng.choices((1, 5, 100), (80, 19, 1))[0])
            time.sleep(producer.rng.uniform(0, 0.03))

    def wait_answered(self) -> None:
        for producer in self.producers:
            wait(producer.is_answered, PATIENCE_S, f"{producer.name} has all answers", 0.1)

    def refuse(self) -> None:
        """Lets a batch of each producer fail, and perhaps its neighbours. The next round must
        survive the gap in their sequence numbers."""
        for producer in self.producers:
            producer.may_fail = {*producer.send([""] * 9 + [LONG_KEY] + [""] * 9)}
        self.wait_answered()

    def send_without_leader(self) -> None:
        """Clients connect to a member that has no leader. They must keep their records."""
        first, *others = self.some(3)
        for node in self.cluster.nodes:
            node.kill()
        self.counts["kills"] += 3
        self.start([first])
        wait(first.said_last, 20, "it has begun")
        for producer in self.producers:
            producer.send([""] * 9)
        time.sleep(8)  # franz-go asks for metadata every 5 s
        self.start(others)
        self.wait_answered()

    def round(self, seconds: float) -> None:
        self.is_running = True
        with concurrent.futures.ThreadPoolExecutor(len(self.producers)) as pool:
            loads = [pool.submit(self.write, producer) for producer in self.producers]
            try:
                time.sleep(0.5)
                self.happen(self.OPENINGS[self.rounds % len(self.OPENINGS)])
                self.faults(seconds)
            except BaseException:
                self.t.end_children()  # a writer may be blocked
                raise
            finally:
                self.is_running = False
            for load in loads:
                load.result()
        self.wait_answered()

    def begin(self) -> None:
        self.start(self.cluster.nodes)
        self.cluster.ready()
        self.t.run(*self.topic_tool, "--bootstrap-server", BROKERS, "--create", "--topic", TOPIC,
                   "--partitions", PARTITIONS).ok()

    def run(self) -> None:
        self.begin()
        self.producers = [Producer(self.t, *pair) for pair in self.programs.items()]
        self.consumers = [Consumer(self.t, *pair) for pair in self.programs.items()]
        while self.rounds < len(self.OPENINGS) or self.t.time_left() > 10:
            self.refuse()
            self.round(self.rng.uniform(2, 14))
            self.check_round()
            self.rounds += 1
            if self.rounds == 1:
                self.happen("send_without_leader")
        self.end()

    def end(self) -> None:
        for producer in self.producers:
            producer.process.stdin.close()
            equal(producer.process.wait(PATIENCE_S), 0, f"exit status of {producer.name}")
        self.cluster.stop()
        for node in self.cluster.nodes:
            verify(self.t, node.dir)
        print(f"{self.rounds} rounds, {self.events} events: {dict(self.totals)}")
        check_said(self.cluster.nodes, self.ERRORS)
        check(not self.needless_failures, f"{len(self.needless_failures)} records have failed, "
              f"although the timeouts outlast each fault: {self.needless_failures[:1]}")


class RotLoop(KafkaLoop):
    EVENTS = (*KafkaLoop.EVENTS, ("flip_bits", 12))
    OPENINGS = ("flip_bits", "flip_bits", "flip_bits")
    ERRORS = KafkaLoop.ERRORS + '|store_damaged .*action="the blocks are fetched'

    def are_whole(self) -> bool:
        return self.cluster.cli("verify").rc == 0

    def flip_bits(self) -> None:
        """Spares another member each time, so that each record has a copy. One member is killed
        before the repair, and the records are read meanwhile."""
        spared = self.cluster.nodes[self.totals["flips"] % 3]
        wait(lambda: self.cluster.cli("checkpoint").rc == 0 and self.are_whole(), PATIENCE_S,
             "all members have their runs")
        for node in filter(run_files, self.cluster.others(spared)):
            flip_runs(node, [self.rng.random() for _ in range(20)])
        self.totals["flips"] += 1
        self.kill(*self.some(1))
        keys = [r["key"] for r in self.cluster.read("--log", f"{TOPIC}#0")]
        sound(keys[:len(self.logs[0])] == [key for key, _ in self.logs[0]], "the records so far")
        wait(self.are_whole, 2 * PATIENCE_S, "the members have repaired each other", 0.2)

    def end(self) -> None:
        for node in self.cluster.nodes:
            check("run_repaired" in node.log(), f"member {node.id} has repaired a run")
            check_unlogged([node], *SET_ASIDE)
        super().end()


class GroupLoop(KafkaLoop):
    EVENTS = (*KafkaLoop.EVENTS, ("kill_consumers", 8), ("pause_consumers", 8))
    OPENINGS = ("kill_consumers_and_leader", "expel_consumers", "lose_replies")
    SESSION_S, PAUSE_S, ROUND_S, CATCHING_UP_S = 6, 9, 25, 2 * PATIENCE_S
    SETTINGS = [f"session.timeout.ms={1000 * SESSION_S}", "heartbeat.interval.ms=400"]

    def kill_consumers(self) -> None:
        for group in self.groups:
            member = group.any_member()
            check(member.process.poll() is None, f"{member.name} has ended")
            member.may_end = True
            member.process.kill()
            group.add()
            self.totals["consumers killed"] += 1

    def pause_consumers(self, least_s: float = 0, most_s: float = PAUSE_S) -> None:
        """Returns at once, so that further faults happen during the pauses."""
        for group in self.groups:
            send = group.any_member().process.send_signal
            send(signal.SIGSTOP)
            timer = threading.Timer(self.rng.uniform(least_s, most_s), send, [signal.SIGCONT])
            timer.start()
            self.totals["consumers paused"] += 1

    def kill_consumers_and_leader(self) -> None:
        """Only the next leader can return the last commits of these consumers."""
        self.kill_consumers()
        self.kill_leader()

    def expel_consumers(self) -> None:
        """Their sessions expire. They continue with stale partitions, and must not commit them."""
        self.pause_consumers(self.SESSION_S + 2, self.SESSION_S + 3)
        time.sleep(self.SESSION_S + 3)

    def check_round(self) -> None:
        super().check_round()
        for group in self.groups:
            wait(lambda: group.has_committed(self.logs), self.CATCHING_UP_S,
                 f"{group.name} commits the ends", 0.2, Loss)
            group.check_nothing_missed(self.logs)

    def check_final_offsets(self) -> None:
        """Restarts the cluster without consumers, which could repeat a lost commit."""
        for member in (m for group in self.groups for m in group.members):
            member.process.kill()
        self.happen("kill_all")
        for name in self.programs:
            result = self.t.run(*self.programs["librdkafka"], "offsets", BROKERS, TOPIC, name,
                                PARTITIONS, timeout=2 * PATIENCE_S).ok()
            offsets, ends = [*map(int, result.out.split())], [*map(len, self.logs)]
            sound(offsets == ends, f"{name} has the offsets {offsets}, and the ends are {ends}")

    def run(self) -> None:
        self.begin()
        self.producers = [Producer(self.t, "librdkafka", self.programs["librdkafka"])]
        self.consumers = []
        self.groups = [Group(self.t, *pair, self.SETTINGS) for pair in self.programs.items()]
        self.producers[0].send([""] * 100)
        self.wait_answered()
        self.check_round()
        while self.rounds < len(self.OPENINGS) or self.t.time_left() > self.ROUND_S:
            self.round(self.rng.uniform(4, 14))
            self.check_round()
            self.rounds += 1
        self.check_final_offsets()
        for group in self.groups:
            print(f"{group.name}: {dict(group.totals)}")
            check(group.totals["starts after a commit"], f"{group.name} has never rebalanced")
        self.cluster.wait_equal(PATIENCE_S)
        self.end()


class NewGroupLoop(GroupLoop):
    """The server sets the session timeout. A killed member keeps its partitions for that time."""

    SESSION_S, ROUND_S, CATCHING_UP_S = 45, 70, 4 * PATIENCE_S
    SETTINGS = ["group.protocol=consumer"]


TESTS = {"three_clients": timed(lambda t: KafkaLoop(t).run(), short_s=110, share=12),
         "flipped_bits": timed(lambda t: RotLoop(t).run(), short_s=70, share=6),
         "three_groups": timed(lambda t: GroupLoop(t).run(), short_s=120, share=12),
         "three_new_groups": timed(lambda t: NewGroupLoop(t).run(), short_s=240, share=12)}
