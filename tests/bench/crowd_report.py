"""The tables for the results of crowd.py, and their goals."""

import statistics
from typing import Callable, Iterator, Optional

import report
from crowd import BEFORE, GROUPS, KINDS, RATE, SIZES, VALUE_BYTES, Figures, scaled

BEGIN, END = "<!-- compare.sh crowd: begin -->", "<!-- compare.sh crowd: end -->"
FAULTS = {"errors": "errors", "get_errors": "failed gets", "readers_failed": "failed readers",
          "readers_incomplete": "readers lack records", "late": "appends not sent"}
TITLES = {"clients": "{} clients, one append in flight each",
          "idle": "64 in flight, {} idle readers",
          "readers": f"{{}} readers follow {RATE:,} appends/s",
          "import": "gets during and after an import of {} keys",
          "gets": "32 threads get from {} keys"}
Goal = tuple[str, str, str, Optional[bool]]  # what, goal, measured, met (None: not measured)


def cell(groups: Figures, group: str, size: int, system: str = "replog") -> Figures:
    """Returns the medians of a load, but the worst round for faults. Empty if it did not run."""
    runs = [r for r in groups.get(group, {}).get("runs", ())
            if (r["system"], r["size"]) == (system, size)]
    for run in runs:
        if "failed" in run:
            return {"failed": run["failed"]}
    worst = {"slowest_client_count": min, "ended_early": max, **dict.fromkeys(FAULTS, max)}
    return {field: worst.get(field, statistics.median)([r[field] for r in runs if field in r])
            for field in {field for r in runs for field in r} - {"system"}}


def faults(c: Figures) -> list[str]:
    found = [f"{c[field]:,} {noun}" for field, noun in FAULTS.items() if c.get(field)]
    return found + (["ended early"] if c.get("ended_early") else [])


def ms(c: Figures, field: str) -> str:
    return f"{c[field] / 1000:,.1f} ms" if field in c else "unknown"


def cell_text(group: str, c: Figures) -> str:
    if not c or "failed" in c:
        return "failed" if c else "-"
    rate = f"{c['records_per_s']:,.0f}/s"
    if group == "readers":
        text = f"p50 {ms(c, 'reader_p50_us')}, p99 {ms(c, 'reader_p99_us')} to a reader"
    elif group == "import":
        text = f"slowest get {ms(c, 'get_max_us')}, p99 {ms(c, 'get_p99_us')}; keys: {rate}"
    else:
        text = f"{rate}, p99 {ms(c, 'p99_us')}"
    return "; ".join([text, *faults(c)])


def judge(what: str, goal: str, cells: list[Figures],
          rule: Callable[..., tuple[str, bool]]) -> Goal:
    """Applies a rule to cells. The first one is replog's, which must be free of faults."""
    own = cells[0]
    if "failed" in own:
        return what, goal, "failed", False
    try:
        measured, met = rule(*cells)
    except (KeyError, ZeroDivisionError):
        return what, goal, "; ".join(faults(own)) or "not measured", False if faults(own) else None
    return what, goal, "; ".join([measured, *faults(own)]), met and not faults(own)


def share(least: float) -> Callable[..., tuple[str, bool]]:
    def rule(own: Figures, other: Figures) -> tuple[str, bool]:
        ratio = own["records_per_s"] / other["records_per_s"]
        return f"{ratio:.1f} times" if least > 1 else f"{ratio:.0%}", ratio >= least
    return rule


def none_starved(c: Figures, n_clients: int) -> tuple[str, bool]:
    part = c["slowest_client_count"] / (c["count"] / n_clients)
    return f"the slowest has {part:.0%} of the average", part >= 0.5


def half_the_p99(own: Figures, before: Figures) -> tuple[str, bool]:
    ratio = own["reader_p99_us"] / before["reader_p99_us"]
    return f"{ratio:.0%}", ratio <= 0.5


def reads_little(own: Figures, small: Figures) -> tuple[str, bool]:
    """The smallest store is in memory, so its bytes are those of the network."""
    kb = max(own["read_bytes"] - small["read_bytes"], 0) / 1000
    return f"{kb:,.1f} KB", kb < 32


def goals(groups: Figures, scale: float) -> Iterator[Goal]:
    def of(group: str, size: int, system: str = "replog") -> Figures:
        return cell(groups, group, size, system)

    def title(group: str, size: int) -> str:
        return TITLES[group].format(f"{scaled(size, scale):,}")

    few, some = of("clients", 200), of("readers", 200)
    yield judge(title("clients", 200), "100% of the earlier build",
                [few, of("clients", 200, BEFORE)], share(1))
    for n in SIZES["clients"][1:]:
        what, own = title("clients", n), of("clients", n)
        yield judge(what, "no error; each client has half of the average appends", [own],
                    lambda c: none_starved(c, scaled(n, scale)))
        yield judge(what, "70% of the rate with 200", [own, few], share(0.7))
        yield judge(what, "3 times etcd", [own, of("clients", n, "etcd")], share(3))
    for n in SIZES["idle"][1:]:
        yield judge(title("idle", n), "85% of the rate without them",
                    [of("idle", n), of("idle", 0)], share(0.85))
    yield judge(title("readers", 200), "50% of the p99 of the earlier build",
                [some, of("readers", 200, BEFORE)], half_the_p99)
    yield judge(title("readers", 1000), "all are served", [of("readers", 1000)],
                lambda c: (f"{c['reader_count']:,.0f} records received", c["reader_count"] > 0))
    yield judge(title("import", 1_000_000), "the slowest under 500 ms", [of("import", 1_000_000)],
                lambda c: (ms(c, "get_max_us"), c["get_max_us"] < 500_000))
    for n in SIZES["gets"][1:]:
        yield judge(title("gets", n), "under 32 KB read for each",
                    [of("gets", n), of("gets", 1000)], reads_little)
    yield judge(title("gets", 10_000_000), "50% of the rate with 1,000",
                [of("gets", 10_000_000), of("gets", 1000)], share(0.5))


def notes(groups: Figures) -> Iterator[str]:
    for name, group in groups.items():
        for r in group["runs"]:
            what = f"* {r['system']}, {name} {r['size']:,}: "
            if "failed" in r:
                yield what + r["failed"]
            if r.get("compacting"):
                yield what + "the members were still reading their files before the gets"
            if r.get("taken_by_host", 0) > report.TAKEN:
                yield what + f"the host took {r['taken_by_host']:.0%} of the processors' time"
        busy = max((r.get("busy_before", 0) for r in group["runs"]), default=0)
        if busy > report.BUSY:
            yield f"* {name}: others used up to {busy:.0%} of the processors before a load"


def origins(groups: Figures) -> str:
    """Describes the machine, the versions and the rounds, once for all groups that share them."""
    lines: dict[str, list[str]] = {}
    for name in filter(groups.__contains__, GROUPS):
        g = groups[name]
        versions = ", ".join(f"{system} {v}" for system, v in g["versions"].items() if v)
        rounds = f"medians of {g['rounds']} rounds" if g["rounds"] > 1 else "one round"
        lines.setdefault(f"{report.machine_line(g['machine'])} {versions}.", []).append(
            f"{name}: {rounds} of {g['seconds']} s")
    return "\n\n".join(f"{origin} Values of {VALUE_BYTES} bytes; {'; '.join(parts)}."
                       for origin, parts in lines.items())


def text(groups: Figures, scale: float) -> str:
    systems = [name for name in KINDS if any(name in g["systems"] for g in groups.values())]
    loads = [["load", *("replog, earlier build" if name == BEFORE else KINDS[name].title
                        for name in systems)]]
    for group in filter(groups.__contains__, GROUPS):
        loads += [[TITLES[group].format(f"{scaled(size, scale):,}"),
                   *(cell_text(group, cell(groups, group, size, name)) for name in systems)]
                  for size in SIZES[group]]
    verdicts = {True: "yes", False: "**no**", None: "-"}
    judged = [["load", "goal", "measured", "met"]]
    judged += [[*words, verdicts[met]] for *words, met in goals(groups, scale)]
    parts = [origins(groups), report.markdown(loads), report.markdown(judged)]
    if scale != 1:
        parts.insert(0, f"**Scale {scale}: these are no figures.**")
    said = "\n".join(dict.fromkeys(notes(groups)))
    return "\n\n".join(parts + (["Irregularities of this run:\n\n" + said] if said else []))


def write_page(path: str, groups: Figures) -> None:
    """Writes the tables between their markers. Missing markers are added after those of the
    one-client tables."""
    with open(path) as f:
        page = f.read()
    if BEGIN not in page:
        with open(path, "w") as f:
            f.write(page.replace(report.END, f"{report.END}\n\n{BEGIN}\n{END}"))
    report.write_between(path, BEGIN, END, text(groups, 1))
