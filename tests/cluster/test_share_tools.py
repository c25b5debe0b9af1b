"""Tests share groups in `replog group`, on the page, in the metrics, and in copies and imports."""

from harness import becomes, check, equal
from http_port import details, scrape
from importing import Import, findings
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_groups import Group
from kafka_shares import ACCEPT, RELEASE, Sharer, configure, share_offsets
from kafka_wire import numbered

START, LIMIT = "share.auto.offset.reset", "share.delivery.count.limit"
LETTERS = "errors.deadletterqueue.topic.name"


def begin(t, *args, **options):
    """The group g has accepted the records 0 and 3, released 1, and holds 2. 4 and 5 are new."""
    c = kafka_cluster(t, *args, **options)
    k = connect(c).create("jobs")
    configure(k, "g", {LIMIT: 7})
    k.write("jobs", numbered(4))
    a = Sharer(connect(c), "g", "jobs")
    equal((a.beat().error_code, list(a.take())), (0, [0, 1, 2, 3]), "the deliveries")
    equal(a.acknowledge({0: ACCEPT, 1: RELEASE, 3: ACCEPT}), 0, "the acknowledgement")
    k.write("jobs", numbered(6)[4:])
    return c, k, a


def settings(c, group="g"):
    return {row["setting"]: row["value"] for row in c.cli("group", "show", group).ok().json
            if "setting" in row}


def test_list_show_and_describe(t):
    c, k, a = begin(t)
    equal(Group(k, "plain").commit("jobs", {0: 5}), [0], "a commit")
    listed = c.cli("group", "list").ok().json
    equal([[g[field] for field in ("name", "state", "members", "lag", "type", "open", "failing")]
           for g in listed],
          [["g", "Stable", 1, 4, "share", 2, 1], ["plain", "Empty", 0, 1, "classic", None, None]],
          "the list")
    member, partition, group, *_ = c.cli("group", "show", "g").ok().json
    equal((member["member"], partition, group, settings(c)),
          (a.id, {"log": "jobs", "offset": 1, "end": 6, "lag": 4, "open": 2, "failing": 1},
           listed[0], {START: "earliest", LIMIT: "7"}), "the group")
    (shown,) = c.cli("group", "describe", "g").ok().json
    equal((shown["protocol"], shown["state"], shown["lag"], shown["members"][0]["member"],
           shown["partitions"][0]["offset"]), ("share", "Stable", 4, a.id, 1), "the description")
    equal({r["name"]: r["lag"] for r in c.cli("topic", "describe", "jobs").ok().json[0]["readers"]},
          {"g": 4, "plain": 1}, "the readers of the topic")


def test_seek_and_delete_need_an_empty_group(t):
    c, k, a = begin(t)
    for verb, *options in (("seek", "--to", 3), ("delete",), ("delete", "--topic", "jobs")):
        c.cli("group", verb, "g", *options).fails("FAILED_PRECONDITION")
    a.beat(-1)
    c.cli("group", "seek", "g", "--to", 7).fails("OUT_OF_RANGE")
    c.cli("group", "seek", "g", "--to", "end", "--dry-run").ok()
    (moved,) = c.cli("group", "seek", "g", "--to", 3).ok().json
    equal((moved["previous"], moved["lag"], a.take()), (1, 3, {3: 1, 4: 1, 5: 1}), "the new start")
    for _ in range(2):
        c.cli("group", "delete", "g", "--topic", "jobs").ok()
    equal(share_offsets(k, "g"), {}, "the offsets")
    c.cli("group", "delete", "g").ok()
    equal(c.cli("group", "list").ok().json, [], "the groups")


def test_settings_precede_their_group(t):
    c = kafka_cluster(t)
    (k := connect(c).create("jobs")).write("jobs", numbered(3))
    c.cli("group", "set", "g", f"{START}=earliest", f"{LIMIT}=3").ok()
    equal(c.cli("group", "set", "g", f"{START}=").ok().json, [{"setting": LIMIT, "value": "3"}],
          "the settings after a reset")
    for wrong in ([], [LIMIT], ["retention.ms=1"], [f"{LIMIT}=3", f"{LIMIT}=4"]):
        equal(c.cli("group", "set", "g", *wrong).rc, 2, f"the exit status for {wrong}")
    c.cli("group", "set", "g", f"{START}=earliest", f"{LIMIT}=1").fails("INVALID_ARGUMENT", LIMIT)
    equal(settings(c), {LIMIT: "3"}, "the settings")
    c.cli("group", "seek", "g", "--topic", "jobs", "--to", 2).ok()
    equal(share_offsets(k, "g"), {("jobs", 0): (2, 1)}, "the offsets of the new share group")


def test_the_page_and_the_metrics_count_finished_records(t):
    def figures():
        return {name.split("{")[0].removeprefix("replog_kafka_group_"): value
                for name, value in scrape(c[1]).items() if 'group="g"' in name}

    c, k, a = begin(t, 1, ["--http-log-names", "on"], http=True)
    equal(Group(k, "plain").commit("jobs", {0: 5}), [0], "a commit")
    becomes(figures, {"members": 1, "lag_records": 4, "position": 2, "open_records": 2,
                      "failing_records": 1, "topic_lag_records": 4, "topic_position": 2}, 10,
            "the metrics")
    page = details(c[1], "group", "g")
    equal([(row["lag"], row["open"], row["failing"])
           for row in (page["item"], *page["offsets"]["rows"])], [(4, 2, 1)] * 2, "the page")
    becomes(lambda: {g["name"]: (g["protocol"], g.get("failing"))
                     for g in details(c[1], "topic", "jobs")["groups"]["rows"]},
            {"g": ("share", 1), "plain": ("classic", None)}, 10, "the groups of the topic")
    equal(sum("kafka_group_open_records{" in name for name in scrape(c[1])), 1, "the series")
    a.settle([2])  # the start stays, but ReplogKafkaGroupStalled must see progress
    becomes(lambda: figures()["topic_position"], 3, 10, "the position")


def test_a_copy_has_the_start_and_the_settings(t):
    def copy():
        return new.cli("topic", "copy", "jobs", "--from", old.endpoints)

    old, k, _ = begin(t, name="source")
    new = kafka_cluster(t)
    target = connect(new).create("other")
    new.cli("group", "seek", "g", "--topic", "other", "--to", 0).ok()
    copy().fails("share group on one side only", "Nothing was copied")
    new.cli("group", "delete", "g").ok()
    (b := Sharer(connect(new), "g", "other")).beat()
    copy().fails("group g: it has members")
    b.beat(-1)
    new.cli("group", "set", "g", f"{LIMIT}=9").ok()
    done = copy().ok()
    check("finished ones again" in done.text and f"own value of {LIMIT}" in done.text, done.text)
    equal((share_offsets(target, "g")["jobs", 0], settings(new)),
          ((1, 5), {START: "earliest", LIMIT: "9"}), "the copied group")
    new.cli("topic", "copy", "jobs-2", "--from", new.endpoints, "--from-topic", "jobs").ok()
    equal(list(Sharer(target, "g", "jobs-2").take()), [1, 2, 3, 4, 5], "the deliveries")


def test_an_import_has_the_start_and_the_settings(t):
    def refusal(*options):
        return findings(imp.call("finish", *options).fails(), "refused")["g"]

    old, k, a = begin(t, name="source")
    configure(k.create("letters"), "g", {LETTERS: "letters"})
    new = kafka_cluster(t)
    imp = Import(t, None, new, "--bootstrap-server", bootstrap(old))
    check("has members in Kafka" in refusal(), "the refusal of a running group")
    a.beat(-1)
    plan = imp.call("plan", "--topics", "jobs").fails()
    check("dead letters" in findings(plan, "refused")["g"], "the refusal of a missing topic")
    target = connect(new).create("other")
    new.cli("group", "seek", "g", "--topic", "other", "--to", 0).ok()
    check("on one side only" in refusal(), "the refusal of another type")
    new.cli("group", "delete", "g").ok()
    check("delivered again" in findings(imp.call("finish").ok(), "shared")["g"], "the notice")
    equal((share_offsets(target, "g"), settings(new)), ({("jobs", 0): (1, 5)}, settings(old)),
          "the imported group")
    equal(list(Sharer(target, "g", "jobs").take()), [1, 2, 3, 4, 5], "the deliveries")
