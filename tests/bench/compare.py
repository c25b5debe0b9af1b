"""The comparison with other systems: see compare.sh and docs/performance.md."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile

import crowd
import crowd_report
import distance
import options
import picture
import report
from processes import Failed, Group
from steps import ROOT, HostShare, build_release, end_on_signals, prepare_peers, say, settle
from systems import FLOOR_LOADS, RECORD_BYTES, SYSTEMS, WARMUP_S, Replog

LIMIT_S = 2  # for each limit of the machine
ROUNDS, SECONDS = 3, 5
WRITE_SECONDS = 3  # minimum for results in docs/performance.md
ONE_CLIENT = "one"
GROUPS = [ONE_CLIENT, *crowd.GROUPS, distance.GROUP]
PAGE = os.path.join(ROOT, "docs", "performance.md")


def parse():
    p = argparse.ArgumentParser(
        prog="compare.sh", description="Compares replog with five other systems on this machine.")
    names = [s.name for s in SYSTEMS]
    options.add_rounds(p, ROUNDS, SECONDS, names)
    p.add_argument("--out", help="where results.json, table.md and performance.svg go (default: "
                   "the folder of --build; there a run with --only, or with fewer rounds or "
                   "seconds than by default, has names with -partial in them)")
    p.add_argument("--loads", metavar="GROUP,GROUP", help=f"of {', '.join(GROUPS)} (default: all); "
                   "the others keep their last figures")
    p.add_argument("--before", metavar="BINDIR", help="an earlier build of replog, whose servers "
                   "run the loads that have a goal in comparison with it")
    p.add_argument("--scale", type=float, default=1, help="multiplies the numbers of clients, "
                   "readers and keys; checks the script itself, and gives no figures")
    options.add_shared(p)
    p.add_argument("--write", action="store_true", help="also into docs/performance.md and "
                   "docs/performance.svg")
    o = p.parse_args()
    partial = options.check_rounds(p, o, ROUNDS, SECONDS, names, write_wants_all=False)
    o.loads = options.chosen(p, o.loads, GROUPS, GROUPS, "group of loads")
    if not 0 < o.scale <= 1:
        p.error("--scale must be above 0, and at most 1")
    if o.write and (Replog.name not in o.systems or o.seconds < WRITE_SECONDS or o.scale != 1):
        p.error(f"--write wants replog, {WRITE_SECONDS} seconds at least, and no --scale")
    if o.write and ONE_CLIENT in o.loads and o.rounds < 2:
        p.error(f"--write wants two rounds at least for the loads '{ONE_CLIENT}'")
    o.before = o.before and os.path.abspath(o.before)
    for program in ("replog", "replogd") if o.before else ():
        if not os.access(os.path.join(o.before, program), os.X_OK):
            p.error(f"--before: {o.before} has no {program} that can be run")
    o.suffix = "-partial" if partial and not o.out else ""  # keep the files of a complete run
    o.out = os.path.abspath(o.out or o.build)
    return o


# ---- Preparation

def prepare(o):
    """Installs and builds everything. Returns {system: reason why it cannot run}."""
    os.makedirs(o.out, exist_ok=True)
    peers = [n for n in o.systems if n != Replog.name]
    reasons = prepare_peers("compare.sh", o.build, peers, ["limits", "floor", "store"],
                            not o.skip_install, ["picture"])
    o.bin = os.path.abspath(o.bin or build_release("compare.sh"))
    return reasons


# ---- Rounds

class Comparison:
    def __init__(self, o, reasons, data_dir):
        self.o, self.reasons, self.data_dir = o, reasons, data_dir
        self.results = {
            "machine": report.machine(data_dir),
            "versions": report.versions(o.systems, ROOT), "commit": report.tree_version(ROOT),
            "options": {"rounds": o.rounds, "seconds": o.seconds, "warmup_s": WARMUP_S,
                        "record_bytes": RECORD_BYTES, "systems": o.systems},
            "rounds_done": 0, "runs": [], "limits": [], "failures": [], "busy_before": [],
        }

    def run(self):
        try:
            self.run_rounds()
        except SystemExit:  # after a signal, complete rounds are still reported
            if self.results["rounds_done"]:
                print(report.text(report.whole_rounds(self.results)))
            raise

    def run_rounds(self):
        for name, reason in self.reasons.items():
            self.failed(0, name, None, reason)
        for number in range(1, self.o.rounds + 1):
            self.measure_limits(number)
            for kind in SYSTEMS:
                if kind.name in self.o.systems and kind.name not in self.reasons:
                    self.run_system(number, kind)
            self.results["rounds_done"] = number
            write_results(self.o, self.results)

    def failed(self, number, system, load, reason):
        say(f"round {number} {system}{' ' + load if load else ''}: FAILED: {reason}")
        self.results["failures"].append(
            {"round": number, "system": system, "load": load, "reason": reason})

    def run_system(self, number, kind):
        settle()
        system = kind(os.path.join(self.data_dir, f"{number}-{kind.name}"), self.o.build,
                      self.o.bin, self.o.seconds)
        try:
            system.start()
            system.warm()
            for load in kind.loads:
                if not self.run_load(number, system, load) and not system.group.lives():
                    break
        except Failed as e:
            self.failed(number, kind.name, None, str(e))
        finally:
            system.stop()

    def run_load(self, number, system, load):
        """Runs a load. Returns true if it has returned figures."""
        host = HostShare()
        try:
            figures = system.run(load)
        except Failed as e:
            self.failed(number, system.name, load.title, str(e))
            return False
        self.results["runs"].append(
            {"round": number, "system": system.name, "load": load.name, **figures,
             "taken_by_host": host.since()})
        say(f"round {number} {system.name} {load.title}: {report.figure(figures)}")
        return True

    def measure_limits(self, number):
        self.results["busy_before"].append(round(settle(), 3))
        o, directory = self.o, os.path.join(self.data_dir, f"{number}-limits")
        tool, s, w = os.path.join(o.build, "limits"), str(LIMIT_S), str(WARMUP_S)
        commands = {
            "disk_1k": [tool, "disk", directory, "1024", "1", s, w],
            "disk_1k_three": [tool, "disk", directory, "1024", "3", s, w],
            "disk_64k": [tool, "disk", directory, "65536", "1", s, w],
            "loopback": [tool, "loopback", s],
            "hash": [tool, "hash", s],
        }
        for load in FLOOR_LOADS:
            commands[f"floor_{load.name}"] = [
                os.path.join(o.build, "floor"), directory, str(load.inflight), str(load.batch),
                str(RECORD_BYTES), s, w]
        if Replog.name in o.systems:
            commands["store"] = [os.path.join(o.build, "store"), directory, str(RECORD_BYTES),
                                 str(o.seconds), w]
        os.makedirs(directory)
        group = Group(directory)
        try:
            for name, command in commands.items():
                host = HostShare()
                figures = json.loads(group.output(name, command, o.seconds + 60))
                self.results["limits"].append({"round": number, "limit": name, **figures,
                                               "taken_by_host": host.since()})
                say(f"round {number} limit {name}: {figures}")
        except Failed as e:
            self.failed(number, "limits", None, str(e))
        finally:
            group.stop()
            shutil.rmtree(directory, ignore_errors=True)


def out_path(o, name, extension):
    return os.path.join(o.out, f"{name}{o.suffix}.{extension}")


def write_results(o, results):
    """Writes the results after each round. Only the last round replaces the files of an earlier
    run."""
    path, unfinished = (out_path(o, name, "json") for name in ("results", "results-unfinished"))
    with open(unfinished, "w") as f:
        json.dump(results, f, indent=1)
        f.write("\n")
    if results["rounds_done"] == o.rounds:
        os.replace(unfinished, path)


def write_out(o, results):
    text = report.text(results)
    with open(out_path(o, "table", "md"), "w") as f:
        f.write(text + "\n")
    print(text)
    drawn = out_path(o, "performance", "svg")
    try:
        picture.draw(results, drawn)
    except Failed as e:
        sys.exit(f"compare.sh: no picture: {e}")
    thin = report.thin_cells(results)
    if o.write and thin:
        say(f"compare.sh: docs/performance.md stays as it was: {', '.join(thin)} gave figures in "
            "less than two rounds")
    elif o.write:
        report.write_page(PAGE, results, "performance.svg")
        shutil.copyfile(drawn, os.path.join(ROOT, "docs", "performance.svg"))


def kept_groups(path: str) -> dict:
    """Returns the results of earlier runs of crowd.py, by group."""
    try:
        with open(path) as f:
            return dict(json.load(f))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, TypeError):
        return options.refuse("compare.sh", f"{path} cannot be read: move it away, or use --out")


def compare_crowds(o: argparse.Namespace, reasons: dict[str, str], data_dir: str) -> bool:
    """Runs the chosen groups of crowd.py, and saves the results after each. Returns false if a
    system could not run a load."""
    path = os.path.join(o.out, "crowd.json" if o.scale == 1 else f"crowd-{o.scale}.json")
    groups, chosen = kept_groups(path), [name for name in crowd.GROUPS if name in o.loads]
    names = [name for name in crowd.KINDS
             if name in o.systems or (name == crowd.BEFORE and o.before)]
    broken = [name for name in names if name in reasons]
    for name in broken:
        say(f"{name}: FAILED: {reasons[name]}")
        names.remove(name)
    origin = {"machine": report.machine(data_dir), "versions": report.versions(names, ROOT),
              "commit": report.tree_version(ROOT)}
    if o.before:
        said = subprocess.check_output([os.path.join(o.before, "replog"), "--version"], text=True)
        origin["versions"]["earlier build"] = said.split()[1]
    for name in chosen:
        groups[name] = {**origin, **crowd.run_group(o, data_dir, names, name)}
        with open(path + ".new", "w") as f:
            json.dump(groups, f, indent=1)
        os.replace(path + ".new", path)
    print(crowd_report.text(groups, o.scale))
    unfit = [name for name, group in groups.items()
             if not report.names_a_commit(group["commit"]) or group["seconds"] < WRITE_SECONDS]
    if o.write and unfit:
        say("compare.sh: docs/performance.md stays as it was: these groups are of a tree with "
            f"changes, or too short: measure them again with --loads {','.join(unfit)}")
        return False
    if o.write:
        crowd_report.write_page(PAGE, groups)
    return not broken and not any("failed" in r for name in chosen for r in groups[name]["runs"])


def main():
    o = parse()
    os.environ["PATH"] += ":/usr/sbin"  # location of nats-server, which is not in every user's PATH
    end_on_signals()
    options.refuse_bad_places("compare.sh", o)
    if o.write:
        options.refuse_changes("compare.sh")
    reasons = prepare(o)
    if o.write and reasons:
        options.refuse("compare.sh", "--write wants the chosen systems, and these cannot run: " +
                       "; ".join(f"{name}: {why}" for name, why in reasons.items()))
    data_dir = tempfile.mkdtemp(prefix="replog-compare-", dir=o.dir)
    ok = True
    try:
        if ONE_CLIENT in o.loads:
            comparison = Comparison(o, reasons, data_dir)
            comparison.run()
            write_out(o, comparison.results)
            ok = not comparison.results["failures"]
        if set(o.loads) & set(crowd.GROUPS):
            ok = compare_crowds(o, reasons, data_dir) and ok
        if distance.GROUP in o.loads:
            ok = distance.compare(o, reasons, data_dir, PAGE) and ok
    finally:
        shutil.rmtree(data_dir, ignore_errors=True)
    return 0 if ok else 1


if __name__ == "__main__":
    sys.exit(main())
