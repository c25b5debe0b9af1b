"""Tests the status page in Chromium, on real clusters."""

import contextlib
import copy
import http.server
import json
import os
import re
import subprocess
import threading
import urllib.request

from browser import ENTER, RIGHT, TAB, browser
from certificates import Certificates
from harness import Appender, check, equal, paused, spawn, wait
from kafka_clusters import connect, kafka_cluster
from kafka_groups import HOSTILE, Group
from kafka_wire import numbered
from operations import health
from proxy import Proxy
from small_disks import fill, healthy_disk, small_cluster


def url(node, scheme="http"):
    return f"{scheme}://127.0.0.1:{node.http_port}/"


def card(node):
    return f'.member[data-id="{node.id}"]'


def reaches(page, state, words):
    """Waits for a state whose headline and title contain `words`. Returns its favicon."""
    def look():
        now, headline, title, favicon = page.script(
            "return [document.body.dataset.state, document.querySelector('h1').textContent,"
            "        document.title, document.getElementById('favicon').href]")
        return now == state and words in headline and words in title and favicon

    return wait(look, 10, f"the page shows {state} with {words!r}", interval=0.1)


def next_update(page):
    before = page.text("#source")
    wait(lambda: page.text("#source") != before, 10, "an update", interval=0.1)


def check_keyboard_and_mouse(page, c):
    page.press(TAB, TAB, TAB, ENTER)
    page.shows(card(c[1]), "Applied up to")
    page.script("getSelection().selectAllChildren(document.querySelector('.member code'))")
    before = page.text(".member [open]")
    wait(lambda: page.text(".member [open]") not in (before, ""), 10, "open details change")
    equal(page.script("return [document.activeElement.ariaLabel, String(getSelection())]"),
          ["Details of member 1", c[1].address], "focus and selection after an update")
    check("follows member" not in page.text("#events"), "routine events are hidden")
    page.press(ENTER, TAB, TAB, TAB, RIGHT, *[TAB] * 6, RIGHT)  # passes the titles of the callers
    page.shows("#span label:has(:checked)", "15 min")
    page.shows("#events", "follows member")

    page.click("#span label")
    page.click("#filter label")
    page.click('#events [data-key*="role=leader"] summary')
    next_update(page)
    page.shows("#events [open]", "became the leader")
    page.shows("#events [open]", "role_changed role=leader")
    page.click("#events [open] summary")
    page.click("#records .u-over")
    page.shows("#append h3", "At ")
    page.click(".brand")


def test_healthy_then_member_away_then_no_leader_then_no_answer(t):
    healthy_disk(t)
    c = t.cluster(3, http=True, tls=Certificates(t).for_cluster(), start=False)
    for node in c.nodes:
        node.start()
    wait(lambda: " serving " in c[1].log(), 10, "member 1 listens")
    with browser(t, url(c[1], "https")) as page:
        reaches(page, "no_cluster", "No cluster yet")
        page.shows(card(c[2]), "Waits for a cluster")
        page.check_layout("no-cluster")
        own = c.others(c.ready())[0]
        page.driver.get(url(own, "https"))
        with Appender(c, pause_s=0.01).feeding():
            icons = {reaches(page, "healthy", "3 of 3 members, can lose 1")}
            for node in c.nodes:
                page.shows(card(node), "Online")
                page.shows(card(node), "expires in")
            for n in range(9):
                c.cli("consumer", "create", f"{n}-{'mailer' * 20}").ok()
            page.shows("#log", "seqs behind")
            page.shows("#log", "1 more")
            page.shows("#bytes", "KiB per second")
            page.shows("#append", "p99")
            page.shows("#sync", "p99")
            check_keyboard_and_mouse(page, c)
            page.check_layout("healthy")

            leader = c.leader()
            first, second = sorted(c.others(own), key=lambda node: node is leader)
            first.kill()
            icons.add(reaches(page, "member_away", "2 of 3"))
            page.shows(card(first), "Away")
            page.shows("#log ul", f"Member {first.id} is away")
            c.cli("truncate", "--upto", str(c.append("k", "v")["last_seq"])).ok()
            page.shows("#log", "Truncation requested up to")
            equal(page.text("#log ul").count(f"Member {first.id}"), 1, "its lines")
            page.check_layout("member-away")

        second.kill()
        icons.add(reaches(page, "no_leader", "No leader"))
        page.shows("#records", "no data")
        page.shows(card(own), "Has no leader")
        page.check_layout("no-leader")
        equal(len(icons), 3, "different favicons")

        own.kill()
        reaches(page, "no_answer", f"No answer from member {own.id}")
        c.start()
        reaches(page, "healthy", "3 of 3")
        equal([line for line in page.console() if not re.search(r"\.json\S* - Failed", line)], [],
              "errors other than failed requests")


def test_seeding(t):
    healthy_disk(t)
    c = t.cluster(3, http=True, calm=True)
    c.append_lines([f"\t{'v' * 20000}"] * 1500, batch=5)
    new = t.node(4)
    link = Proxy(new)
    link.bytes_per_s = 1 << 20
    new.members, new.extra = f"4={link.address}", ["--join", c.endpoints]
    new.start()
    with browser(t, url(c.leader())) as page:
        page.shows(card(new), "replog member add 4")
        spawn([t.replog, "-e", c.endpoints, "member", "add", "4"], stdout=subprocess.DEVNULL)
        page.shows(f'{card(new)} [data-key="Copied"]', "MiB of")
        reaches(page, "seeding", "Member 4 is being seeded")
        page.check_layout("seeding")
        link.bytes_per_s = None
        reaches(page, "healthy", "4 of 4")


def test_disk_nearly_full_then_a_member_that_hangs(t):
    healthy_disk(t)
    c = small_cluster(t, [2])
    c.cli("consumer", "create", "billing", "--hold").ok()
    c.cli("truncate", "--upto", str(c.append("k", "v")["last_seq"])).ok()
    with browser(t, url(c[1])) as page:
        ballast = fill(os.path.join(t.dir, "disk2"), 27)
        reaches(page, "disk_low", "nearly full")
        page.shows(card(c[2]), "Disk nearly full")
        page.shows("#log ul", "Consumer billing")
        page.shows("body", "while consumer billing holds back truncation")
        page.check_layout("disk-nearly-full")
        os.unlink(ballast)
        reaches(page, "healthy", "3 of 3")
        with paused([c[1]]):
            reaches(page, "no_answer", "No answer from member 1")
            check("Online" not in page.text("#members"), "no member looks healthy")
            page.check_layout("no-answer")


@contextlib.contextmanager
def reverse_proxy(node, status):
    """Serves the page of `node` below a prefix, with `status` as its data. Returns the URL."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = self.path.split("/prefix/")[1]
            with urllib.request.urlopen(url(node) + path, timeout=20) as reply:
                self.send_response_only(200)
                for name in ("Content-Type", "Content-Security-Policy"):
                    self.send_header(name, reply.headers[name])
                self.end_headers()
                self.wfile.write(json.dumps(status).encode() if path == "status.json"
                                 else reply.read())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/prefix/"
        server.shutdown()


def check_rates(page, status):
    def at(seconds, n, **changes):
        result = copy.deepcopy(status)
        result.update(time_ms=seconds * 1000, commit_seq=n, latency_bounds_us=[100, 200], **changes)
        result["members"][0].update(appended_bytes=10 * n, append_buckets=[7, n, 0],
                                    sync_buckets=[0, 0, n])
        return result

    def measure(now):
        return page.script("return import('./rates.js').then(m => m.measure(...arguments))",
                           at(0, 100), now)

    equal(measure(at(2, 200)),
          {"records": [50], "bytes": [500], "append": [150, 199], "sync": [200, 200]}, "rates")
    equal(set(sum(measure(at(2, 5)).values(), [])), {None}, "values after a reset")
    equal(measure(at(2, 9999, term=status["term"] + 1)), {}, "values after an election")
    equal(measure(at(0, 200)), {}, "values without an interval")


def test_hostile_text_and_counter_resets_through_a_reverse_proxy(t):
    healthy_disk(t)
    node = t.cluster(1, http=True)[1]
    status = json.loads(health(node, "/status.json")[1])
    markup = "<img src=x onerror=alert(1)>" + "w" * 200
    status["health"]["advice"] = markup
    status["members"][0].update(address=markup, problem=markup, finding="lagging")
    status["held_by"] = [{"consumer": markup, "checkpoint_seq": 1, "reason": markup}]
    status["events"][0].update(event=markup, level="error", fields='cut="off')
    with reverse_proxy(node, status) as address, browser(t, address) as page:
        for part in ("#health", "#members", "#log", "#events"):
            page.shows(part, markup)
        page.shows(card(node), "Catching up")
        page.check_layout("hostile")
        check_rates(page, status)
        equal(page.script("try { document.body.innerHTML = '<p>' } catch (e) { return e.name }"),
              "TypeError", "the policy rejects markup")
        check(all("TrustedHTML" in line for line in page.console()), "no other errors")


def test_a_closed_kafka_port_is_notable_only_until_it_opens(t):
    node = t.cluster(1, http=True)[1]
    status = json.loads(health(node, "/status.json")[1])
    closed = {**status["events"][0], "event": "kafka_port_closed", "level": "warn", "fields": ""}
    status["events"] = [closed]
    with reverse_proxy(node, status) as address, browser(t, address) as page:
        page.shows("#events", "closed its Kafka port")
        status["events"] = [{**closed, "event": "kafka_port_opened", "level": "info"}, closed]
        page.shows("#events", "Nothing notable")


def test_groups_show_with_their_lag_and_their_names_stay_text(t):
    c = kafka_cluster(t, 1, ["--http-log-names", "on"], http=True)
    (k := connect(c).create("a")).write("a", numbered(10))
    with browser(t, url(c[1])) as page:
        page.shows(card(c[1]), c[1].address)
        check(not page.text("#groups"), "no groups yet")
        equal(Group(k, HOSTILE).enter().commit("a", {0: 4})
              + Group(k, "x" * 255).commit("a", {0: 9}), [0, 0], "the commits")
        page.shows("#groups tfoot", "All 2\t2\t1\t7")
        page.shows("#groups tbody", "<img src=x>")
        equal(page.script("return document.querySelectorAll('#groups img').length"), 0, "images")
        page.check_layout("groups")
