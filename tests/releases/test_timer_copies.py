"""Tests copies of timers and the marks of dead letters beside version 0.7."""

from harness import becomes, check, equal
from jobs import new_queue
from versions import current, for_releases, install


def timers(c):
    return sorted((x["key"], x["kind"]) for x in c.cli("--log", "a", "timer", "list").ok().json)


@for_releases(min_level=9, max_level=15, is_long=True)
def timers_are_copied_from_and_to(t, old):
    source, target = old.cluster(1), old.cluster(1)
    source.cli("log", "create", "a").ok()
    source.cli("--log", "a", "append", "--ttl", "1d", "token", "v").ok()
    source.cli("--log", "a", "append", "--delay", "1d", "later", "v").ok()
    words = "log", "copy", "a", "--from", source.endpoints
    result = target.cli(*words).ok()
    check("upgrade the source" in result.text, f"no warning: {result}")
    equal((result.json[0]["omitted_timers"], timers(target)), (1, [("token", "expiry")]),
          "the copy of an old source")
    install(source[1], current(t))
    for _ in range(2):
        equal((target.cli(*words).ok().text, timers(target)), ("", timers(source)), "the copy")


@for_releases(min_level=12, max_level=15, is_long=True)
def the_mark_of_retried_letters_leaves_the_way_back_to(t, old):
    c = old.cluster(1)
    jobs = new_queue(c, attempts=1, dead_letter="dead")
    jobs.add(1)
    jobs.fail(1)
    becomes(jobs.counts, (0, 0, 0), 20, "the move")
    equal(jobs("RetryDeadLetters").retried, 1, "the retried letters")
    jobs.finish(1)
    install(c[1], current(t))
    for log in ("", "dead"):
        option = ("--dead-letter", log) if log else ("--no-dead-letter",)
        old.client_of(c).cli("--log", "q", "consumer", "set", "w", *option).ok()
    equal(jobs.follow(c)("RetryDeadLetters").retried, 0, "the letters that return again")
    c.stop()
    install(c[1], old)
    c.ready()
    old.client_of(c).cli("verify").ok()
    equal(len(jobs.follow(c).logs("ListConsumers", log="dead").consumers), 1, "the saved marks")
