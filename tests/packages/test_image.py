"""Tests the container image with the commands of docs/operate/containers.md."""

import os

from containers import ARCHIVE, blocks, logs, machines, podman, shell, state
from harness import check, equal, wait

MAX_IMAGE_MIB = 64


def is_healthy(t):
    return t.run("podman", "healthcheck", "run", "replog").rc == 0


def test_the_trial_runs_as_process_1_without_privileges(t):
    with machines(t, 0):
        check(os.path.getsize(ARCHIVE) < MAX_IMAGE_MIB << 20, f"image above {MAX_IMAGE_MIB} MiB")
        (commands,) = blocks("A trial with one container")
        results = [shell(t, command) for command in commands]
        equal(results[-1].out.strip(), b"hello", "the value")
        check(is_healthy(t), "it is healthy")
        process = f"/proc/{state(t, 'replog')['Pid']}"
        with open(process + "/status") as f:
            status = {line.split()[0]: line.split()[-1] for line in f}
        equal([status[key] for key in ("Name:", "NSpid:", "Uid:", "Gid:", "CapEff:")],
              ["replogd", "1", "7400", "7400", "0" * 16], "the process")
        root = os.path.join(process, "root")
        check(os.statvfs(root).f_flag & os.ST_RDONLY, "the root is read-only")
        equal(sorted(os.listdir(root + "/usr/bin")), ["replog", "replogd"], "programs")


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
