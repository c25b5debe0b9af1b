"""Tests users and ACLs with the newest release that lacks them."""

from harness import equal
from user_sites import PASSWORD, Site, token_of
from versions import for_releases

PYTHON = """
import sys, replog
with replog.Client(sys.argv[1], tls=replog.Tls(ca=sys.argv[2]), token=sys.argv[3]) as client:
    client.log("orders").append(replog.put("a", "b"))
    try:
        client.log("orders").get("a")
    except replog.ReplogError as error:
        print(error.status)
"""


def install(site, node):
    node.stop()
    node.program = None
    node.start()
    site.c.wait_equal()


@for_releases(min_level=15, max_level=15)
def users_wait_for_a_member_of(t, old):
    site = Site(t, 3)
    site.keys.tls("client", "ann", "--role", "logs").ok()
    for node in site.c.nodes:
        node.program = old.replogd
    site.start("orders")
    site.set_user("ann").fails("version", "upgrade")
    for node in site.c.nodes[:2]:
        install(site, node)
    for leader in (3, 1):
        site.c.cli("member", "lead", leader).ok()
        for node in site.c.nodes:
            words = "member 3" if leader == 1 else "upgrade"
            site.set_user("ann", at=node).fails(words)
            site.acl("add ann --consumer --topic orders", at=node).fails(words)
            equal((site.get(node, token_of("ann")), site.get(node, None, certificate="ann")),
                  ("UNAUTHENTICATED", "PERMISSION_DENIED"), "the rights before the upgrade")
    install(site, site.c[3])
    site.c.cli("upgrade").ok()
    site.await_get(None, "PERMISSION_DENIED", certificate="ann")
    site.await_get(token_of("ann"), "UNAUTHENTICATED")
    site.add("ann", "--operation read --topic orders")
    site.await_get(token_of("ann"), "OK")
    site.c.cli("verify").ok()


@for_releases(min_level=15, max_level=15)
def a_password_is_a_token_for_the_programs_of(t, old):
    site, path = Site(t).start("orders"), f"{t.dir}/backup"
    old_c = old.client_of(site.c)
    site.add("ann", "--producer --topic orders")

    def run(*args, password=PASSWORD):
        return site.cli(token_of("ann", password), "--log", "orders", *args, replog=old.replog)

    run("append", "k", "v").ok()
    run("read").fails("PERMISSION_DENIED", "ACL")
    run("append", "k", "v", password="wrong").fails("UNAUTHENTICATED")
    equal(old.python(PYTHON, site.c.endpoints, site.keys.path("ca.crt"), token_of("ann")),
          ["PERMISSION_DENIED"], "the output of the Python program")
    old_c.cli("backup", path).ok()
    site.c.stop()
    restore = ("restore", path, "--dir", (node := t.node(1, "restored")).dir, "--id", 1)
    t.run(old.replog, *restore).fails("later version")
    t.run(t.replog, *restore).ok()
    site.go_on_with(node)
    run("append", "k", "v").ok()
