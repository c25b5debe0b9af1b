"""Tests the expiries of keys and the return of dead letters beside version 0.6."""

from harness import becomes, equal
from jobs import new_queue
from operations import restored
from versions import current, for_releases, install


@for_releases(min_level=9, max_level=11)
def keys_letters_and_the_backup_command_of(t, old):
    c = old.cluster(1)
    jobs, old_c = new_queue(c, attempts=1, dead_letter="dead"), old.client_of(c)
    old_c.cli("--log", "q", "append", "--ttl", "1d", "before", "1").ok()
    jobs.fail(1)
    becomes(jobs.counts, (0, 0, 0), 20, "the move")
    c.stop()
    install(c[1], current(t))
    c.ready()
    old_c.cli("log", "create", "a").ok()
    old_c.cli("--log", "a", "append", "--ttl", "1d", "k", "v").ok()
    for version in (old, current(t)):  # a TTL leaves the way back
        c.stop()
        install(c[1], version)
        c.ready()
    equal(jobs.follow(c)("RetryDeadLetters").retried, 1, "the retried letters")
    old_c.cli("--log", "q", "append", "--ttl", "1d", "after", "2").ok()
    old_c.cli("backup", path := f"{t.dir}/backup").ok()
    old_c.cli("backup", "verify", path).ok()
    copy = restored(t, path, "copy")[0]
    for client, has_expiry in ((copy, True), (old.client_of(copy), False)):
        equal([(x["value"], "expires_us" in x) for x in client.cli("--log", "q", "scan").json[:-1]],
              [("2", has_expiry), ("1", False)], "the keys")
    run = old.client_of(copy).cli("--log", "q", "work", "w", "--until-empty", "--", "cat").ok()
    equal(sorted(run.out.decode()), ["1", "2"], "the jobs")


@for_releases(min_level=9, max_level=11, is_long=True)
def a_timer_that_fires_early_reaches_a_follower_of(t, old):
    c = old.cluster(3)
    c[1].stop()
    install(c[1], current(t))
    c.ready()
    c.cli("member", "lead", 1).ok()
    jobs = new_queue(c)
    later = c.cli("--log", "q", "append", "--delay", "1d", "--ttl", "1d", "k", "v").ok().json[0]
    jobs("RetryDelayedJobs", seq=later["first_seq"])
    equal(jobs.one().record.key, b"k", "the job")
    c.cli("verify").ok()
