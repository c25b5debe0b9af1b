"""Runs docs/examples/ledger.c on three instances, while they and the members are killed."""

import concurrent.futures
import contextlib
import os
import random
import shutil
import signal
import subprocess
import threading
import time

from documents import ROOT
from harness import check, equal, sound, spawn, wait
from installation import build_program, installed

ACCOUNTS = ["bank", "ann", "bob", "eve"]


class Instance:
    """An instance of the ledger, and a user who repeats a command until it is answered."""

    def __init__(self, t, program, endpoints, name):
        self.name, self.dir, self.argv = name, os.path.join(t.dir, name), [program, endpoints, name]
        os.makedirs(self.dir, exist_ok=True)
        self.errors = open(self.dir + ".err", "ab")
        self.transfers = 0
        self.start()

    def start(self):
        self.process = spawn(self.argv, cwd=os.path.dirname(self.dir), bufsize=0,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors)

    def kill(self):
        self.process.kill()
        equal(self.process.wait(), -signal.SIGKILL, f"how {self.name} ended")

    def ask(self, command):
        while True:
            process = self.process
            with contextlib.suppress(BrokenPipeError):
                process.stdin.write(f"{command}\n".encode())
            answer = process.stdout.readline().decode()
            if answer.endswith("\n"):
                return answer.rstrip()
            wait(lambda p=process: self.process is not p, 10, f"{self.name} is started again")

    def balances(self):
        return {account: int(self.ask(f"balance {account}")) for account in [*ACCOUNTS, "vault"]}


def use(instance, draw, done, is_over):
    """Makes random transfers, and adds those that were made to `done`. Returns how many were
    refused. The account vault only receives money, so that its balance never falls."""
    refused = 0
    while not is_over.is_set():
        source, target = draw.choice(ACCOUNTS), draw.choice([*ACCOUNTS, "vault"])
        instance.transfers += 1
        transfer = f"transfer {instance.transfers} {source} {target} {draw.randrange(1, 3000)}"
        answer = instance.ask(transfer)
        check(answer in ("done", "refused"), f"{instance.name}: {transfer}: {answer}")
        if answer == "done":
            done.append(transfer.split()[2:])
        refused += answer == "refused"
        if draw.random() < 0.1:
            equal(instance.ask(transfer), answer, f"{instance.name}: the same again: {transfer}")
            least = sum(int(amount) for _, to, amount in list(done) if to == "vault")
            got = int(instance.ask("balance vault"))
            sound(got >= least, f"{instance.name} returns an old balance: {got}, not {least}")
    return refused


def break_things(c, instances, draw, seconds):
    """Kills members, half of the time the leader, and instances. Returns how often the log was
    truncated."""
    end, first_seqs = time.monotonic() + seconds, set()
    while time.monotonic() < end:
        node = draw.choice([c.leader(), draw.choice(c.nodes)])
        first_seqs.add((c.status() or {}).get("first_seq"))
        node.kill()
        for instance in draw.sample(instances, draw.randrange(3)):
            instance.kill()
            time.sleep(draw.uniform(0, 0.2))
            instance.start()
        time.sleep(draw.uniform(0, 0.5))
        node.start()
        time.sleep(draw.uniform(0, 1.5))
    return len(first_seqs - {None}) - 1


def test_the_example_ledger_makes_each_transfer_once_while_everything_is_killed(t):
    _, pc_dir = installed(t)
    with open(os.path.join(ROOT, "docs", "examples", "ledger.c"), encoding="utf-8") as f:
        source = f.read()
    often = source.replace("SNAPSHOT_RECORDS = 1000", "SNAPSHOT_RECORDS = 50")
    check(often != source, "the example names SNAPSHOT_RECORDS")
    program = build_program(t, often, "replog", pc_dir, "ledger")
    c = t.cluster(3, extra=["--segment-bytes", "64K", "--retain-bytes", "16K"])
    seed = random.randrange(1 << 32)
    print("seed", seed)
    draw, done, is_over = random.Random(seed), [], threading.Event()
    instances = [Instance(t, program, c.endpoints, name) for name in ("north", "south", "east")]
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        users = [pool.submit(use, i, random.Random(seed + n), done, is_over)
                 for n, i in enumerate(instances)]
        try:
            truncations = break_things(c, instances, draw, 12)
        finally:
            is_over.set()
        refused = sum(user.result() for user in users)
    wanted = dict.fromkeys([*ACCOUNTS, "vault"], 0) | {"bank": 1000000}
    for source, target, amount in done:
        wanted[source] -= int(amount)
        wanted[target] += int(amount)
    for instance in instances:
        equal(instance.balances(), wanted, f"the balances of {instance.name}")
        instance.kill()
        instance.start()
        equal(instance.balances(), wanted, f"the balances of {instance.name} after a restart")
    sound(min(wanted.values()) >= 0, f"an account is overdrawn: {wanted}")
    print(f"{len(done)} transfers, {refused} refused, {truncations} truncations")
    check(len(done) > 100 and refused > 10 and truncations > 0, "not much was tested")
    shutil.copytree(instances[0].dir, os.path.join(t.dir, "west"))
    equal(Instance(t, program, c.endpoints, "west").balances(), wanted, "a new instance")
