"""Makes the pages that only lead to others. The alert rules, units and manual pages of version
0.3.0 name them, and users keep copies of those files. So they are installed, and never removed."""

PAGES = {
    "containers": ("Containers and Kubernetes", ["operate/containers", "operate/kubernetes"]),
    "guide": ("Guide for application developers",
              ["use/appending", "use/reading", "reference/limits"]),
    "install": ("Installing replog", ["operate/install"]),
    "monitoring": ("Monitoring", ["operate/monitoring", "reference/http"]),
    "operations": ("Operating replog", [
        "operate/install", "operate/settings", "operate/members", "operate/upgrades",
        "operate/backups", "operate/runbooks", "operate/recovery", "reference/log-events"]),
    "security": ("Security", ["operate/security"]),
}
RUNBOOKS = (
    "One machine is down", "There is no leader", "The leader changes often",
    "A member does not serve", "A member lags", "Appends are slow", "Calls are rejected",
    "A certificate expires", "Prometheus cannot reach a member", "A disk is full",
    "A consumer holds back the log", "Disks are slow", "A disk returns wrong data",
    "A member stops by itself")


def pages() -> dict[str, bytes]:
    """Returns the pages by their paths among the installed documents."""
    texts = {
        name: f"# {title}\n\nThis page has moved. [The index](README.md) lists all pages.\n\n"
              + "".join(f"- [{target}.md]({target}.md)\n" for target in targets)
        for name, (title, targets) in PAGES.items()}
    for title in RUNBOOKS:
        anchor = title.lower().replace(" ", "-")
        texts["operations"] += f"\n## {title}\n\nSee [its runbook](operate/runbooks.md#{anchor}).\n"
    return {f"docs/{name}.md": text.encode() for name, text in texts.items()}
