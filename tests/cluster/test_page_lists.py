"""Tests the topics, groups and queues of the status page: its JSON, and its use in Chromium."""

import json

from browser import ENTER, TAB, browser
from harness import becomes, check, equal, wait
from http_port import details, fetch, inventory
from jobs import Jobs
from kafka_clusters import connect, kafka_cluster
from kafka_consumers import Consumer, settle
from kafka_groups import HOSTILE, Group, assignment
from kafka_wire import numbered
from log_events import lines_of
from named_logs import Logs

ESCAPE = "\ue00c"


def shop(t, names="on"):
    """The topic `orders` has 12 partitions of 10 records. `billing` is stuck in partition 11."""
    c = kafka_cluster(t, 1, ["--http-log-names", names], http=True)
    k, logs = connect(c).create("orders", 12), Logs(t, c[1])
    for p in range(12):
        k.write("orders", numbered(120, partitions=12)[p::12])
    first, second = Group(k, "billing", "east").enter(), Group(connect(c), "billing", "west")
    second.send_join()
    first.await_rebalance()
    equal((first.join()[0], second.joined()[0]), (0, 0), "the joins")
    first.sync({first.id: assignment(orders=[*range(6)]),
                second.id: assignment(orders=[*range(6, 12)])})
    equal(first.commit("orders", {0: 10, **dict.fromkeys(range(1, 11), 9), 11: 2})
          + Group(k, "audit").commit("orders", {0: 5}), [0] * 13, "the commits")
    logs.create("mail")
    Jobs(logs, "mail", "senders").create()
    for _ in range(3):
        logs.put("mail", b"secret")
    return c, k, logs


def column(listed, *fields):
    return [tuple(row.get(field) for field in fields) for row in listed["rows"]]


def await_lists(node, *counts):
    becomes(lambda: tuple(inventory(node).get(name, {}).get("count")
                          for name in ("topics", "groups", "queues")), counts, 10, "the lists")


def test_partitions_fold_into_topics_and_all_rows_can_be_found(t):
    c, k, logs = shop(t)
    k.create("wide", 120)
    c.cli("log", "delete", "wide#7").ok()
    logs.create("orders#100")
    equal(settle(Consumer(k, "modern", "x", ["mail"], instance="north")), [1], "its partitions")
    await_lists(node := c[1], 5, 3, 1)
    equal(column(inventory(node)["topics"], "name", "partitions", "missing", "lag"),
          [("wide", 120, 1, 0), ("orders", 12, 0, 18), ("mail", 1, 0, 3), ("#kafka", 1, 0, 0),
           ("orders#100", 1, 0, 0)], "the topics")
    topic = details(node, "topic", "orders", limit=3)
    equal(column(topic["partitions"], "partition", "lag"), [(11, 8), (0, 5), (1, 1)], "partitions")
    equal(column(topic["groups"], "name", "lag"), [("billing", 18), ("audit", 5)], "its groups")
    for name, wanted in (
            ("billing", ("classic", "Stable", [(11, 2, 8, "west"), (1, 9, 1, "east")])),
            ("audit", ("classic", "Empty", [(0, 5, 5, None)])),
            ("modern", ("consumer", "Stable", [(0, None, 3, "north")]))):
        group = details(node, "group", name, limit=2)
        equal((group["item"]["protocol"], group["item"]["state"],
               column(group["offsets"], "partition", "offset", "lag", "client")), wanted, name)

    for search in ("WID", "wide#119", logs.info("wide#119").id):
        equal(column(inventory(node, search=search)["topics"], "name"), [("wide",)], f"{search}")
    for query, wanted in (({"limit": 10**6, "partitions_from": 7}, range(8, 108)),
                          ({"partitions_from": 2**64 - 1}, range(110, 120)),
                          ({"limit": "x", "partitions_from": -1, "search": "#9"},
                           [9, *range(90, 99)])):
        listed = details(node, "topic", "wide", partitions_sort="partition", **query)["partitions"]
        equal([p for p, in column(listed, "partition")], [*wanted], f"the rows for {query}")
    for query in ("topic", "topic=", "group=-1", "queue=" + "9" * 40, "search=%00%ff&limit=0",
                  "topics.sort=%22", "search=" + "x" * 9000):
        check("item" not in json.loads(fetch(node, f"/inventory.json?{query}")), query)
    events = {event["event"] for event in json.loads(fetch(node, "/status.json"))["events"]}
    equal(lines_of("\n".join(events), "members_changed"), [], "changes of members in an upgrade")


def test_hidden_names_can_be_neither_read_nor_guessed(t):
    c, _, _ = shop(t, "off")
    await_lists(c[1], 3, 2, 1)
    lists = inventory(c[1], topics_sort="name")
    equal(column(lists["topics"], "id"), sorted(column(lists["topics"], "id")), "the order")
    places = [{}, *({kind: row["id"]} for kind in ("topic", "group", "queue")
                    for row in lists[f"{kind}s"]["rows"])]
    for place in places:
        answer = inventory(c[1], **place)
        equal("item" in answer, bool(place), f"the details of {place}")
        for name in ("orders", "billing", "east", "mail", "senders", "secret", "127.0.0.1"):
            check(name not in json.dumps(answer), f"{place} shows {name}")
            found = inventory(c[1], search=name, **place).values()
            check(not any(x.get("matches") for x in found if isinstance(x, dict)), f"finds {name}")


def test_the_member_remembers_lags_without_a_viewer(t):
    c, k, logs = shop(t)
    await_lists(c[1], 3, 2, 1)
    equal(Group(k, "audit").commit("orders", {0: 9}), [0], "the commit")
    logs.put("mail", b"k")
    for kind, name, lag in (("group", "audit", 1), ("topic", "mail", 4), ("queue", "senders", 4)):
        def history():
            samples = details(c[1], kind, name)["history"]
            return len(samples) > 1 and samples

        (old_ms, _), (new_ms, last) = wait(history, 45, "two samples", interval=0.5)[-2:]
        equal((old_ms - new_ms >= 15000, last), (True, lag), f"the history of {name}")


def test_search_details_and_links_in_a_browser(t):
    c, k, _ = shop(t)
    for name in (HOSTILE, *(f"idle-{i}" for i in range(40))):
        equal(Group(k, name).commit("orders", {0: 10}), [0], "a commit")
    with browser(t, f"http://127.0.0.1:{c[1].http_port}/") as page:
        page.shows("#logs tbody tr", "orders 12 partitions")
        page.shows("#logs tbody .lag", "18")
        page.shows(".pager", "1–10 of 43")
        page.click(".pager a:last-child")
        page.shows(".pager", "11–20 of 43")
        page.click("#groups thead a")
        page.shows("#groups tbody tr", "<img src=x>")
        page.check_layout("lists")
        page.click("#groups .name")
        page.shows("#title", "<img src=x>")

        page.press("/", "idle-39")
        page.shows("#groups tfoot", "1 of 43")
        page.press("<b>")
        page.shows("#remark", "Nothing matches “idle-39<b>”")
        page.press(ESCAPE, "bill")
        page.shows("#groups tfoot", "1 of 43\t12")
        page.check_layout("search")
        page.press(*[TAB] * 5, ENTER)
        page.shows("#title:focus", "billing Stable")
        page.shows("#offsets tbody tr", "orders / 11\twest client 2\t2\t10\t8")
        k.write("orders", numbered(7, first=10))
        page.shows("#lag", "25 records")
        page.shows("#lag", "up ")
        page.check_layout("group")
        page.press(ESCAPE)
        page.shows("#groups a:focus", "billing")
        page.driver.back()
        page.driver.refresh()
        page.shows("#facts", "classic")

        page.click("#offsets .name")
        page.shows("#partitions tfoot", "All 12")
        page.check_layout("topic")
        page.click("#within")
        page.press("#11")
        page.shows("#partitions tfoot", "1 of 12")
        equal(k.delete("orders"), 0, "DeleteTopics")
        page.shows("#remark", "This topic was deleted")
        page.click(".brand")
        page.shows("#jobs", "senders")
        page.click("#jobs .name")
        page.shows('#facts [data-key="Waiting"]', "3")
        page.check_layout("queue")


def test_exact_matches_come_first_and_names_work_as_links(t):
    c, k, _ = shop(t)
    for i in range(30):
        k.create(f"orders.{i}").write(f"orders.{i}", numbered(50))
        equal(Group(k, "Équipe").commit(f"orders.{i}", {0: 0}), [0], "a commit")
    await_lists(c[1], 33, 3, 1)
    equal(column(inventory(c[1], search="Orders", limit=1)["topics"], "name"), [("orders",)],
          "the first match")
    equal(column(inventory(c[1], search="équi")["groups"], "name"), [("Équipe",)], "any case")
    group = details(c[1], "group", "billing")["item"]["id"]
    equal(column(inventory(c[1], group=group, search="#0")["offsets"], "partition"), [(0,)], "#0")
    with browser(t, f"http://127.0.0.1:{c[1].http_port}/#topic=orders") as page:
        page.shows("#title", "orders 12 partitions")
        page.script("location.hash = '#topic=absent'")
        page.shows("#remark", "No topic has this name")
        page.press("/", "orders" + ENTER)
        page.shows("#title", "orders 12 partitions")
        page.click("#back")
        page.shows("#members", "Online")
        page.press("/", "billing" + ENTER)
        page.shows("#title", "billing")
        c[1].kill()
        page.shows("#health", "No answer")
        page.click("#back")
        page.shows("#logs tfoot", "All 33")
        c[1].start()
        page.shows("#health", "1 of 1")
        page.console()  # has the failed requests
