"""Tests the Debian packages: their content, and their whole life in minimal systems with systemd,
with the commands of docs/operate/install.md."""

import json
import os
import re
import shutil

from documents import blocks_of, commands_of, text_of
from harness import check, equal, needs, wait
from machines import Machines, package
from s3_site import lose_all_machines

NAMES = ("replog", "replog-import", "libreplog1", "libreplog-dev")
PAGE = "docs/operate/install.md"
LINKING = "docs/use/linking.md"


def test_lintian_finds_no_errors_and_no_warnings(t):
    needs(shutil.which("lintian"), "no lintian")
    t.run("lintian", "--fail-on", "error,warning", *map(package, NAMES), timeout=120).ok()


def test_only_the_package_of_the_importer_has_it_and_needs_librdkafka(t):
    for name in NAMES:
        files = t.run("dpkg-deb", "--contents", package(name)).ok().out.decode()
        depends = t.run("dpkg-deb", "--field", package(name), "Depends").ok().out.decode()
        equal(["bin/replog-import" in files, "man1/replog-import.1" in files, "rdkafka" in depends],
              [name == "replog-import"] * 3, f"the importer, its page and its library in {name}")


def test_the_shared_library_has_the_public_functions_and_structs_of_its_version(t):
    for name in NAMES[2:]:
        t.run("dpkg-deb", "-x", package(name), t.dir).ok()
    headers = sorted(os.listdir(os.path.join(t.dir, "usr", "include", "replog")))
    includes = "".join(f"#include <replog/{header}>\n" for header in headers)
    cc = ["cc", "-I", os.path.join(t.dir, "usr", "include"), "-x", "c", "-"]
    source = t.run(*cc, "-E", stdin=includes.encode()).ok().out.decode()
    symbols = t.run("sh", "-c", "nm -D -j --defined-only usr/lib/*/libreplog.so.1",
                    cwd=t.dir).ok().out.decode().split()
    exported = {re.sub(r"@@REPLOG_[\d.]+$", "@@", s) for s in symbols if not s.startswith("REPLOG")}
    declared = {f"{name}@@" for name in re.findall(r"\b(replog_\w+)\(", source)}
    equal(exported ^ declared, set(), "differences between cmake/replog.map and the headers")

    sizes = dict(re.findall(r"(?m)^(\w+) (\d+)$", text_of("tests/packages/struct_sizes.txt")))
    equal(set(re.findall(r"struct (replog_\w+) \{", source)) ^ set(sizes), set(),
          "differences between struct_sizes.txt and the headers")
    asserts = "".join(f'_Static_assert(sizeof(void *) != 8 || sizeof({name}) == {size}, "{name}");\n'
                      for name, size in sizes.items())
    t.run(*cc, "-fsyntax-only", stdin=(includes + asserts).encode()).ok()


class Site:
    """Three servers and the machine of their operator, after step 1 of the page."""

    def __init__(self, machines):
        self.desk, self.profile = machines.first(map(package, NAMES)), ""
        self.desk.run(commands_of(PAGE, "1. Install the package")[0], online=True)
        self.servers = machines.copies(self.desk)

    def cli(self, script):
        return self.desk.run(self.profile + script)

    def wait_whole(self):
        def states():
            status = json.loads(self.cli("replog --json status || true") or "{}")
            return sorted(member["state"] for member in status.get("members", []))

        wait(lambda: states() == ["follower", "follower", "leader"], 20, "three members")
        check("all 3 members" in self.cli("replog verify"), "the members are equal")
        equal(self.cli("replog get greeting"), "hello", "the first record")


def main_pid(server, unit="replogd"):
    return int(server.run(f"systemctl show -P MainPID {unit}"))


def correct_the_id(server):
    """Follows the advice for a member that was started with a wrong number."""
    status = server.run("""sed -i 's/^id = 1/id = 3/' /etc/replog/replogd.conf
        systemctl restart replogd || systemctl show -P StatusText replogd""")
    server.run(re.search(r"run '(.*)'", status).group(1) + "; systemctl restart replogd")


def start_cluster(site):
    first = site.servers[0]
    equal(first.run("systemctl show -P UnitFileState replogd"), "disabled", "a new installation")
    status = first.run("systemctl start replogd || systemctl show -P StatusText replogd")
    check("/etc/replog/replogd.conf" in status, f"a start without settings names them: {status}")

    site.desk.run(commands_of(PAGE, "2. Create certificates")[0])
    own, *rest = commands_of(PAGE, "3. Start the members")
    for number, server in enumerate(site.servers, 1):
        for name in ("ca.crt", f"10.0.0.{number}.crt", f"10.0.0.{number}.key"):  # instead of scp
            shutil.copy(site.desk.path(f"/srv/certs/{name}"), server.path("/srv"))
        server.run(re.sub(r"\b1\b", str(number), own).replace("ID=3", "ID=1") + "".join(rest))
    correct_the_id(site.servers[2])
    site.desk.attempt("replog status").fails("set REPLOG_ENDPOINTS")
    site.desk.attempt("replog -e 10.0.0.1:7400 status").fails("set REPLOG_TLS_CA")
    site.profile, create = commands_of(PAGE, "4. Create the cluster")
    site.cli(create)
    site.wait_whole()
    site.desk.attempt(site.profile + "REPLOG_TLS_CERT= REPLOG_TLS_KEY= replog get greeting").fails(
        "UNAUTHENTICATED.*set REPLOG_TLS_CERT")
    first.run(site.profile + commands_of(PAGE, "Several members on one machine")[0])
    first.run("replog -e 127.0.0.1:7500 append job 1")


def check_sandbox(site):
    server = site.servers[0]
    exposure = float(re.search(r"this one has (\d\.\d)", text_of(PAGE)).group(1))
    for unit in ("replogd", "replogd@jobs"):
        server.run(f"systemd-analyze security --threshold={round(exposure * 10)} {unit}")
        state = server.run(f"cat /proc/{main_pid(server, unit)}/status")
        for line in (f"Uid:\t{server.run('id -u replog')}\t", "Seccomp:\t2", "CapBnd:\t" + "0" * 16):
            check(line in state, f"{line!r} for {unit}: {state}")
    check("Unknown key" not in server.run("journalctl -u replogd"), "systemd knows each setting")
    server.attempt(f"nsenter -m -t {main_pid(server)} touch /var/lib/replog-jobs/x").fails(
        "Read-only")
    server.run("echo 'retain_bytes = 20G' >> /etc/replog/replogd.conf; systemctl reload replogd")
    wait(lambda: "changed=retain_bytes" in server.run("journalctl -u replogd"), 10, "the reload")

    # A released member replaces its process and receives the store, all within the sandbox.
    site.servers[2].run("systemctl stop replogd")
    wait(lambda: site.desk.attempt(site.profile + "replog member release 3").rc == 0, 20, "release")
    seq = json.loads(site.cli("replog --json append k v"))["last_seq"]
    wait(lambda: json.loads(site.cli(f"replog checkpoint >&2; replog --json truncate --upto {seq}"))
         ["first_seq"] > seq, 20, "truncation")
    site.servers[2].run("systemctl start replogd")
    wait(lambda: "store_filled" in site.servers[2].run("journalctl -u replogd"), 20, "a new store")
    site.wait_whole()


def build_programs(site):
    """Builds the first program in each way that the page lists."""
    server = site.servers[0]
    server.run(commands_of(LINKING, "Programs in C")[0] + "apt install -y cmake make", online=True)
    server.write("/srv/first.c", blocks_of(LINKING, "c")[0])
    server.write("/srv/CMakeLists.txt", """cmake_minimum_required(VERSION 3.25)
        project(first C)
        find_package(replog 0.3 REQUIRED)
        add_executable(replog first.c)
        add_executable(static first.c)
        add_executable(wal /usr/share/doc/replog/docs/examples/kv.c)
        foreach(name replog static wal)
          target_link_libraries(${name} replog::${name})
        endforeach()\n""")
    static = re.search(r"`(-l:libreplog.a .*?)`", text_of(LINKING)).group(1)
    server.run(f"""cc first.c -o first $(pkg-config --cflags --libs replog)
        cc first.c -o static {static}
        cc /usr/share/doc/replog/docs/examples/kv.c $(pkg-config --cflags --libs replog-wal)
        cmake -B b . && cmake --build b""")
    for program in ("./first", "./static", "b/replog", "b/static"):
        check("account:bob = 110" in server.run(f"{program} 127.0.0.1:7500"), f"{program} runs")
        equal("libreplog.so.1" in server.run(f"ldd {program}"), "static" not in program,
              f"whether {program} uses the shared library")


def install_the_importer(site):
    """Runs before the upgrade, which installs all packages without a network."""
    server = site.servers[0]
    server.run("apt install -y ./replog-import_*.deb", online=True)
    check("librdkafka" in server.run("replog-import --version"), "the importer runs")


def upgrade(site):
    """Installs the same files with a higher version."""
    site.desk.run(r"""mkdir next; for deb in *.deb; do dpkg-deb -R $deb tree
        version=$(dpkg-deb -f $deb Version); sed -i "s/$version/&+1/" tree/DEBIAN/control
        dpkg-deb -Znone -b tree next; rm -r tree; done""")
    for server in site.servers:
        shutil.copytree(site.desk.path("/srv/next"), server.path("/srv/next"))
        before = main_pid(server), server.run("md5sum /etc/replog/*")
        out = server.run(f"apt install -y ./next/{'*' if server is site.servers[0] else 'replog_*'}")
        check("previous version still runs" in out, f"a reminder: {out}")
        equal((main_pid(server), server.run("md5sum /etc/replog/*")), before, "process and settings")
        server.run("systemctl restart replogd")
        site.wait_whole()
    site.servers[0].run("./first 127.0.0.1:7500")


def upgrade_from_a_dynamic_user(site):
    """Earlier units had DynamicUser, and kept the data in /var/lib/private."""
    server = site.servers[1]
    server.run("""systemctl stop replogd
        systemd-run --wait -p DynamicUser=yes -p StateDirectory=replog true
        test -d /var/lib/private/replog/wal
        systemctl start replogd""")
    site.wait_whole()


def remove(site):
    server = site.servers[0]
    settings = server.run("cat /etc/replog/replogd.conf")
    server.run("apt remove -y replog")
    equal(server.run("cat /proc/[0-9]*/comm | grep replogd || true"), "", "members after removal")
    server.run("apt install -y ./next/replog_*.deb")
    equal(server.run("cat /etc/replog/replogd.conf"), settings, "settings after removal")
    server.shut_down()
    server.boot()
    site.wait_whole()

    out = server.run(f"apt purge -y {' '.join(NAMES)}")
    check("/var/lib/replog is kept" in out, f"a purge names the data: {out}")
    equal(server.run("find /usr /etc/systemd -name '*replog*'"), "", "files after a purge")
    equal(server.run("ls /etc/replog").split(),
          ["10.0.0.1.crt", "10.0.0.1.key", "ca.crt", "jobs.conf"], "the files of the operator")
    server.run("apt install -y ./replog_*.deb")
    server.write("/etc/replog/replogd.conf", settings)
    server.run("systemctl start replogd replogd@jobs")
    equal(server.run("replog -e 127.0.0.1:7500 get job"), "1", "the only copy after a purge")
    site.wait_whole()


def test_a_cluster_from_the_packages_survives_upgrade_and_removal(t):
    package("replog")
    with Machines(t) as machines:  # one test, because the systems take long to create
        site = Site(machines)
        for step in (start_cluster, check_sandbox, build_programs, install_the_importer, upgrade,
                     upgrade_from_a_dynamic_user, remove, lose_all_machines):
            step(site)
