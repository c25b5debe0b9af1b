"""Parked jobs move to the dead-letter log of their consumer."""

from harness import becomes, equal, wait
from jobs import HOUR_MS, lost, new_queue, seqs
from operations import restored
from stock_grpc import fails


def start(t, size=1, **settings):
    c = t.cluster(size, calm=size > 1)
    return c, new_queue(c, **{"attempts": 1, "dead_letter": "dead", **settings})


def append(jobs, **fields):
    return jobs.logs("Append", log="q", records=[fields]).first_seq


def dead_letters(jobs, counts=(0, 0, 0)):
    becomes(jobs.counts, counts, 20, "the waiting, open and parked jobs")
    return jobs.logs.read("dead")


def origins(letters):
    return [int(h.value) for r in letters for h in r.headers if h.name == "replog-dead-seq"]


def content(r):
    return r.op, r.key, r.value, r.event_time_ms, r.empty_key, r.null_value


def test_a_dead_letter_has_the_record_and_its_origin(t):
    c, jobs = start(t)
    own = [{"name": "trace", "value": b"\0\xff"}, {"name": "trace", "null_value": True}]
    append(jobs, key=b"k", value=b"v", event_time_ms=-5, ttl_ms=HOUR_MS,
           headers=[*own, {"name": "replog-dead-seq", "value": b"1"}])
    append(jobs, op="DELETE", key=b"gone")
    append(jobs, empty_key=True, null_value=True)
    append(jobs, key=b"k" * 65536, value=bytes(range(256)) * 4096)
    jobs.fail(4, reason="größer")
    records, letters = jobs.logs.read("q"), dead_letters(jobs)
    equal(list(map(content, letters)), list(map(content, records)), "the dead letters")
    for offset, (r, letter) in enumerate(zip(records, letters)):
        origin = {"log": "q", "consumer": "w", "seq": r.seq, "id": f"{r.seq}-{r.time_us}",
                  "attempts": 1, "reason": "größer"}
        added = [jobs.pb.Header(name=f"replog-dead-{name}", value=str(value).encode())
                 for name, value in origin.items()]
        equal((list(letter.headers), letter.ttl_ms, letter.offset),
              (r.headers[:2] + added, 0, offset), "the headers, TTL and offset")
    append(jobs, headers=letters[1].headers)
    jobs.fail(1)
    equal([h.value.decode() for h in dead_letters(jobs)[-1].headers if h.name == "replog-dead-id"],
          [f"{records[1].seq}-{records[1].time_us}"], "the id after a second move")
    c.cli("verify").ok()


def test_moved_jobs_free_their_key_and_the_retention(t):
    _, jobs = start(t, ordered=True, dead_letter="")
    first, second = (append(jobs, key=b"k") for _ in range(2))
    jobs.fail(1)
    jobs.logs("Truncate", log="q", upto=second)
    equal((jobs.take(), jobs.logs.seqs("q")), ([], [first, second]), "while the job is parked")
    fails(lambda: jobs.set(dead_letter="dead"), "NOT_FOUND", "dead")
    jobs.logs.create("dead")
    jobs.set(dead_letter="dead", lease_ms=100)
    late = jobs.one()
    equal(origins(dead_letters(jobs)), [first, second], "the dead letters")
    equal(seqs([late]), [seq for seq, _ in lost(jobs.work(done=[late]))], "the lost leases")
    fails(lambda: jobs.logs.put("dead", b"r", job=jobs.lease(late)), "ABORTED", "lease")
    becomes(lambda: jobs.logs.info("q").records, 0, 20, "the records after the truncation")


def test_a_job_stays_parked_while_it_cannot_move(t):
    c, jobs = start(t)
    full = [append(jobs, headers=[{"name": "h"}] * 1019),
            append(jobs, headers=[{"name": "h", "value": bytes(65500)}])]
    fits = append(jobs, headers=[{"name": "h"}] * 1018)
    jobs.logs("DeleteLog", log="dead", force=True)
    jobs.fail(3)
    equal((jobs.add(1), (0, 1, 3)), (seqs([jobs.one()]), jobs.counts()), "without the log")
    wait(lambda: "dead_letter_log_missing" in c[1].log(), 20, "the warning of the log")
    jobs.logs.create("dead")
    equal(origins(dead_letters(jobs, (0, 1, 2))), [fits], "the dead letters")
    wait(lambda: "dead_letter_too_large" in c[1].log(), 20, "the warning")
    equal((jobs("RetryJobs").retried, jobs.finish(2)), (2, full), "the jobs with full headers")


def test_many_large_jobs_move_after_a_restore(t):
    c, jobs = start(t)
    records = [append(jobs, value=bytes([i]) * (1 << 20)) for i in range(80)]
    jobs.logs("DeleteLog", log="dead", force=True)
    jobs.fail(80)
    c.cli("backup", path := f"{t.dir}/backup").ok()
    jobs.follow(restored(t, path, "copy")[0]).logs.create("dead")
    letters = dead_letters(jobs)
    equal((origins(letters), [r.value.count(i) for i, r in enumerate(letters)]),
          (records, [1 << 20] * 80), "the dead letters")


def test_each_job_moves_once_through_kills(t):
    c, jobs = start(t, 3)
    records = []
    for kills_all in (False, True, False):
        jobs.set(dead_letter="")
        n_moved, nodes = len(records), c.nodes if kills_all else [c.leader()]
        records += jobs.add(10_000)
        jobs.fail(10_000)
        jobs.set(dead_letter="dead")
        wait(lambda n=n_moved: jobs.logs.info("dead").records > n, 20, "the first moves", 0)
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        c.ready()
        equal(sorted(origins(dead_letters(jobs.follow(c)))), records, "the dead letters")
    c.wait_equal()
    c.cli("verify").ok()
