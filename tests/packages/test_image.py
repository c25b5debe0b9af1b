"""Tests the container image with the commands of docs/operate/containers.md."""

import os

from containers import ARCHIVE, blocks, logs, machines, podman, shell, state
from documents import ROOT
from harness import check, equal, wait

MAX_IMAGE_MIB = 64


def is_healthy(t):
    return t.run("podman", "healthcheck", "run", "replog").rc == 0


def neighbour(t, network):
    """Returns a prefix for commands, which gives them the network and names of a new container."""
    podman(t, "run", "-d", "--name=neighbour", f"--network={network}", "localhost/replog",
           "--id=1", "--cluster=1=127.0.0.1:7000", "--dir=/var/lib/replog")
    resolver = podman(t, "inspect", "-f", "{{.ResolvConfPath}}", "neighbour").strip()
    return (f"nsenter -n -t {state(t, 'neighbour')['Pid']} unshare -m "
            f"sh -c 'mount --bind $0 /etc/resolv.conf && exec \"$@\"' {resolver}")


def exchange(t, address, prefix=""):
    """Writes one more record with kcat, and returns all that a new group gets."""
    kcat = f"{prefix} kcat -b {address} -E -m 30"
    return shell(t, f"echo again | {kcat} -P -t greetings; "
                    f"{kcat} -G group-$$ -o beginning -e greetings").out.decode().split()


def test_compose_serves_the_host_and_neighbours_without_any_one_member(t):
    with machines(t, 0):
        os.symlink(f"{ROOT}/deploy", f"{t.dir}/deploy")
        ((up,),) = blocks("A trial with three members")
        shell(t, up)
        equal(podman(t, "wait", "replog_init_1").strip(), "0", "the exit status of init")
        inside = neighbour(t, "replog_default")
        for i in 1, 2, 3:
            podman(t, "stop", f"replog_replog-{i}_1")
            other = i % 3 + 1
            equal(len(exchange(t, f"127.0.0.1:{9091 + other}")), 2 * i - 1, "the host's records")
            equal(len(exchange(t, f"replog-{other}:19092", inside)), 2 * i, "a neighbour's records")
            podman(t, "start", f"replog_replog-{i}_1")
            wait(lambda i=i: t.run("curl", "-f", f"127.0.0.1:745{i}/ready").rc == 0, 60, "ready")
        shell(t, f"{inside} replog -e replog-1:7400 verify")


def test_the_trial_runs_as_process_1_without_privileges(t):
    with machines(t, 0):
        check(os.path.getsize(ARCHIVE) < MAX_IMAGE_MIB << 20, f"image above {MAX_IMAGE_MIB} MiB")
        (commands,) = blocks("A trial with one container")
        results = [shell(t, command) for command in commands]
        check(b"hello" in results[-1].out, "the record")
        check("only for trials" in logs(t, "replog"), "the warning")
        address = podman(t, "inspect", "-f", "{{.NetworkSettings.IPAddress}}", "replog").strip()
        inside = neighbour(t, "podman")
        equal(exchange(t, f"{address}:19092", inside), ["hello", "again"], "a neighbour's records")
        for prefix, host in ("", "127.0.0.1"), (inside, address):
            for command in "append a b", "topic list", "verify", "status", f"backup {host}.backup":
                shell(t, f"{prefix} replog -e {host}:7400 {command}")
        shell(t, "curl -f 127.0.0.1:7450/ready")
        check(is_healthy(t), "it is healthy")
        process = f"/proc/{state(t, 'replog')['Pid']}"
        with open(process + "/status") as f:
            status = {line.split()[0]: line.split()[-1] for line in f}
        equal([status[key] for key in ("Name:", "NSpid:", "Uid:", "Gid:", "CapEff:")],
              ["replogd", "1", "7400", "7400", "0" * 16], "the process")
        root = os.path.join(process, "root")
        check(os.statvfs(root).f_flag & os.ST_RDONLY, "the root is read-only")
        equal(sorted(os.listdir(root + "/usr/bin")), ["replog", "replog-import", "replogd"],
              "programs")


def test_the_importer_moves_a_topic_between_two_containers(t):
    with machines(t, 0):
        addresses = []
        for name in "old", "new":
            podman(t, "run", "-d", f"--name={name}", "localhost/replog",
                   "--config=/etc/replog/trial.conf")
            addresses.append(podman(t, "inspect", "-f", "{{.NetworkSettings.IPAddress}}",
                                    name).strip())
        old, new = addresses
        inside = neighbour(t, "podman")
        equal(exchange(t, f"{old}:19092", inside), ["again"], "the records of the source")
        said = podman(t, "run", "--rm", "--read-only", "--entrypoint=replog-import",
                      "localhost/replog", "finish", f"--bootstrap-server={old}:19092", "-e",
                      f"{new}:7400", "--still=1s", "--acls=none")
        check("proved" in said, f"a proof: {said}")
        equal(exchange(t, f"{new}:19092", inside), ["again"] * 2, "the records of the target")


def test_health_signals_and_a_new_container_with_tls(t):
    with machines(t, 1) as net:
        settings, start, (stop, remove) = blocks("One container on each machine")
        net.enter(net.hosts[1])
        shell(t, "replog tls init etc --members 10.0.0.1; chmod 755 etc")
        with open(os.path.join(t.dir, "etc", "replogd.conf"), "w") as f:
            f.writelines(line.split(",")[0] + "\n" for line in settings)  # the first member only
        replog = ("replog -e 10.0.0.1:7400 --tls-ca etc/ca.crt --tls-cert etc/client.crt "
                  "--tls-key etc/client.key")
        start = "\n".join(start).replace(" /etc/replog", f" {t.dir}/etc")
        start = start.replace("--restart always", "")  # it would outlive a test that is killed
        shell(t, start)
        wait(lambda: " serving " in logs(t, "replog"), 10, "it has started")
        check(not is_healthy(t), "it is unhealthy before init")
        shell(t, f"{replog} init; {replog} append key kept")
        check(is_healthy(t), "it is healthy")

        shell(t, "echo 'election_ms = 600' >>etc/replogd.conf")
        podman(t, "kill", "--signal", "HUP", "replog")
        wait(lambda: "settings_need_restart" in logs(t, "replog"), 10, "SIGHUP has an effect")
        shell(t, stop)
        equal(state(t, "replog")["ExitCode"], 0, "exit status after SIGTERM")
        shell(t, remove)
        shell(t, start)
        equal(shell(t, f"{replog} get key").out.strip(), b"kept", "the value")
        before = shell(t, f"{replog} --json init").json
        for command in blocks("Commands for a stopped member")[0]:
            shell(t, command)
        equal(shell(t, f"{replog} get key").out.strip(), b"kept", "the value after recover")
        check(shell(t, f"{replog} --json init").json != before, "a new cluster")
