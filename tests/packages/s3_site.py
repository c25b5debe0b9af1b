"""Follows docs/operate/archive.md on the machines of test_debian.py, with MinIO on the desk."""

import shutil

from documents import commands_of
from harness import check, equal, wait
from s3_mock import KEY_ID, REGION, SECRET
from s3_servers import MINIO_ENVIRONMENT, program

PAGE = "docs/operate/archive.md"


def start_minio(site):
    """Makes https://s3.example.com a service that the servers trust, with the bucket "acme"."""
    shutil.copy(program("minio"), site.desk.path("/srv/minio"))
    variables = " ".join(f"-E {name}={value}" for name, value in MINIO_ENVIRONMENT.items())
    site.desk.run("apt install -y curl", online=True)
    site.desk.run(f"""replog tls init s3 --members s3.example.com
        cp s3/s3.example.com.crt s3/public.crt; cp s3/s3.example.com.key s3/private.key
        systemd-run {variables} -E HOME=/srv /srv/minio server /srv/data --address 10.0.0.9:443 \\
            --certs-dir /srv/s3""")
    for machine in (site.desk, *site.servers):
        shutil.copy(site.desk.path("/srv/s3/ca.crt"),
                    machine.path("/usr/local/share/ca-certificates"))
        machine.run("echo 10.0.0.9 s3.example.com >> /etc/hosts; update-ca-certificates")
    create = f"""curl -f -X PUT --aws-sigv4 aws:amz:{REGION}:s3 -u {KEY_ID}:{SECRET} \\
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' https://s3.example.com/acme"""
    wait(lambda: site.desk.attempt(create).rc == 0, 20, "MinIO creates the bucket", 0.3)


def content(site):
    return site.cli("""for log in "" --log=old; do replog $log read; replog $log scan; done > all
        wc -l < all; sha256sum < all""")


def lose_all_machines(site):
    start_minio(site)
    settings, enable = commands_of(PAGE, "Set it up")
    for server in site.servers:
        server.run(settings)
        server.run("""sed -i 's/^local_bytes = .*/local_bytes = 4M/' /etc/replog/replogd.conf
            systemctl reload replogd""")
        site.wait_whole()
    site.cli(enable)
    site.cli("""replog log create old
        for log in "" --log=old; do
            head -c 15M /dev/urandom | base64 -w 2000 | replog $log append --file - --batch 50 > out
        done
        replog --log old append key value""")
    wanted = content(site)
    check(int(wanted.split()[0]) > 20000, f"the number of records: {wanted}")
    site.cli("sleep 10; replog archive status | grep -v ' 0.0 MiB only in the archive' | grep only")
    for server in site.servers:
        server.run("""systemctl kill -s KILL replogd; systemctl stop replogd
            find /var/lib/replog/ -mindepth 1 -delete""")
    restore, start, join = commands_of(PAGE, "Restore after the loss of all machines")
    site.servers[0].run(restore)
    for server in site.servers[1:]:
        server.run(start)
    site.cli(join)
    site.wait_whole()
    equal(content(site), wanted, "all records and keys")
    for server in site.servers:
        check(SECRET not in server.run("journalctl -u replogd"), "the journal has the secret")
