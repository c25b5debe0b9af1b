"""Tests the transactional producers of five clients against three members."""

import re

import pytest

from bank import PARTITIONS, TELLERS, Bank
from harness import equal, sound, wait
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_groups import Group
from kafka_messages import call

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
PATIENCE_S = 90


@pytest.mark.parametrize("kind", TELLERS)
def test_transfers_are_booked_once_through_aborts_fencing_and_kills(t, kind):
    def interrupt(action):
        before = len(bank.update().attempts["committed"])
        bank.order(100)
        wait(lambda: len(bank.update().attempts["committed"]) > before, PATIENCE_S, "work", 0.01)
        action()
        bank.audit(PATIENCE_S)

    def replace_teller():
        teller.kill()
        bank.hire(kind)

    program, c = TELLERS[kind](), kafka_cluster(t, 3, calm=True)
    bank = Bank(c, bootstrap(c), connect(c), {kind: program})
    teller = bank.hire(kind)
    bank.order(30)
    bank.audit(PATIENCE_S)
    equal(teller.errors, [], "the errors without a fault")
    sound(sum(connect(c).offset("debits", partition=p)[1] for p in range(PARTITIONS)) > 30,
          "the books have aborted entries")

    equal(call(connect(c), "InitProducerId", 0, transactional_id=f"{kind}.0",
               transaction_timeout_ms=1000).error_code, 0, "the start of a rival")
    bank.order(10)
    bank.audit(PATIENCE_S)
    sound(re.search("(?i)fenced|epoch", str(teller.errors)), f"it was fenced: {teller.errors}")

    interrupt(replace_teller)
    interrupt((leader := c.leader()).kill)
    leader.start()
    c.wait_equal()
    c.leader().kill()  # between two transactions
    bank.order(10)
    bank.audit(PATIENCE_S)
    equal(sum(Group(connect(c), kind).offsets().values()), len(bank.transfers), "the offsets")
