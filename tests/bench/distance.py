"""The group `links` of compare.sh: replog and etcd with their members some milliseconds apart."""

import argparse
import concurrent.futures
import os
import sys
from typing import Any

import report
from processes import Failed
from steps import ROOT, say, settle
from systems import NODES, ONE, READY_S, WINDOW_256, Etcd, Replog

sys.path.append(os.path.join(ROOT, "tests", "lib"))
from harness import Skip  # noqa: E402
from links import Links, address_of  # noqa: E402

GROUP = "links"
ROUND_TRIPS_MS = (2, 20, 60)
LOADS = (ONE, WINDOW_256)
BEGIN, END = "<!-- compare.sh links: begin -->", "<!-- compare.sh links: end -->"


class DistantReplog(Replog):
    links: Links

    def start(self) -> None:
        self.endpoints = ",".join(f"{address_of(k)}:7400" for k in NODES)
        members = ",".join(f"{k}={address_of(k)}:7400" for k in NODES)
        for k in NODES:
            self.group.start(f"node{k}", [
                *self.links.on(k), os.path.join(self.replog_bin, "replogd"), "--id", str(k),
                "--cluster", members, "--dir", self.node_dir(k), "--insecure"])
        self.group.output("init", [self.program(), "-e", self.endpoints, "init"], READY_S)


class DistantEtcd(Etcd):
    links: Links

    def start(self) -> None:
        self.urls = [f"http://{address_of(k)}:2379" for k in NODES]
        self.start_nodes([f"http://{address_of(k)}:2380" for k in NODES], self.links.on)


def run_system(o: argparse.Namespace, directory: str, kind: type[DistantReplog | DistantEtcd],
               round_trip_ms: int) -> dict[str, Any]:
    """Returns the figures by load. Needs a thread of its own, which moves to the clients' host."""
    system = kind(directory, o.build, o.bin, o.seconds)
    system.links = Links(directory)
    try:
        for k in NODES:
            system.links.join(k, NODES, round_trip_ms)
        system.start()
        system.warm()
        return {load.name: system.run(load) for load in LOADS}
    finally:
        system.stop()
        system.links.close()


def table(runs: dict[tuple[int, str], list[dict[str, Any]]], names: list[str]) -> str:
    rows = [["round trip", "load", *names]]
    rows += [[f"{ms} ms", load.title,
              *(report.figure(report.medians([run[load.name] for run in runs[ms, name]]))
                for name in names)]
             for ms in ROUND_TRIPS_MS for load in LOADS]
    return str(report.markdown(rows))


def compare(o: argparse.Namespace, reasons: dict[str, str], data_dir: str, page: str) -> bool:
    """Runs all rounds, and prints the table. Returns false if a system could not run."""
    kinds = [kind for kind in (DistantReplog, DistantEtcd) if kind.name in o.systems]
    runs: dict[tuple[int, str], list[dict[str, Any]]] = {}
    for number in range(1, o.rounds + 1):
        for ms, kind in ((ms, kind) for ms in ROUND_TRIPS_MS for kind in kinds):
            settle()
            directory = os.path.join(data_dir, f"{GROUP}-{kind.name}")
            try:
                if kind.name in reasons:
                    raise Failed(reasons[kind.name])
                with concurrent.futures.ThreadPoolExecutor(1) as thread:
                    figures = thread.submit(run_system, o, directory, kind, ms).result()
            except (Failed, Skip) as error:
                say(f"round {number} {kind.name} at {ms} ms: FAILED: {error}")
                return False
            say(f"round {number} {kind.name} at {ms} ms: "
                f"{'; '.join(map(report.figure, figures.values()))}")
            runs.setdefault((ms, kind.name), []).append(figures)
    names = [kind.name for kind in kinds]
    versions = ", ".join(f"{name} {v}" for name, v in report.versions(names, ROOT).items())
    text = (f"{report.machine_line(report.machine(data_dir))} {versions}. Records per second "
            f"(p50 / p99 in µs); rounds: {o.rounds} of {o.seconds:g} s.\n\n{table(runs, names)}")
    print(text)
    if o.write:
        report.write_between(page, BEGIN, END, text)
    return True
