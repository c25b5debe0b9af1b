"""Provides the programs of Kubernetes, and the images. No image is pulled from a registry."""

import hashlib
import json
import re
import shutil
from pathlib import Path

from builds import built_commit
from debian_programs import unpacked
from documents import ROOT
from harness import check, needs
from npm import CACHE, cached
from versions import RELEASES

HERE = Path(__file__).resolve().parent
ARCHIVE = Path(ROOT, "build-packages/replog-image.tar")
NEW_IMAGE = "registry.example.com/replog:0.9.0"  # as in the manual
OLD_IMAGE = "localhost/replog:0.8"
PROGRAMS = ("coredns", "etcd", "helm", "kube-apiserver", "kube-controller-manager", "kube-proxy",
            "kube-scheduler", "kubectl", "kubelet")


def conda_programs(t):
    """Returns the directory of PROGRAMS."""
    def install(directory):
        needs(shutil.which("micromamba"), "Kubernetes and Helm need micromamba in PATH")
        t.run("micromamba", "create", "-q", "-y", "-p", directory / "env", "--override-channels",
              "-c", "conda-forge", "-f", HERE / "conda.txt", timeout=300).ok()
        for name in PROGRAMS:
            shutil.copy(directory / "env/bin" / name, directory)
        shutil.rmtree(directory / "env")

    return cached(CACHE, [HERE / "conda.txt"], install, "kubernetes")


def search_path(t):
    needs(Path("/usr/lib/cni/bridge").exists(), "no containernetworking-plugins")
    return (f"{Path(t.replog).parent}:{conda_programs(t)}:{unpacked('containerd')}/usr/bin:"
            "/usr/sbin:/usr/bin:/sbin:/bin")


def libraries_of(t, program):
    return {*re.findall(r"=> (/\S+)", t.run("ldd", program).ok().out.decode())}


def write_images(t):
    """Writes images.tar, and the manifests of 0.8. The images of 0.8 and of the pods' sandbox are
    the new image with one more layer."""
    check(ARCHIVE.exists(), f"{ARCHIVE} is missing: run deploy/package.sh and deploy/image.sh")
    old, top = built_commit(t, RELEASES["0_8"][0], True), Path(t.dir, "images")
    shutil.copytree(old / "deploy/kubernetes", Path(t.dir, "manifests-0.8"))
    programs = shutil.copytree(old / "build/bin", top / "usr/bin")
    (top / "usr/lib").mkdir()
    for library in libraries_of(t, programs / "replogd") - libraries_of(t, t.replogd):
        shutil.copy(library, top / "usr/lib")
    t.run("cc", "-xc", "-o", programs / "pause", "-",
          stdin=b"#include <unistd.h>\nint main(void) { return pause(); }").ok()
    t.run("tar", "-cf", top / "old.tar", "-C", top, "--remove-files", "usr").ok()
    t.run("tar", "-xf", ARCHIVE, "-C", top).ok()
    (new,) = json.loads((top / "manifest.json").read_text())
    images = [new | {"RepoTags": [NEW_IMAGE]}]
    config = json.loads((top / new["Config"]).read_text()) | {"history": []}
    digest = hashlib.sha256((top / "old.tar").read_bytes()).hexdigest()
    config["rootfs"]["diff_ids"].append(f"sha256:{digest}")
    for program, tag in (("replogd", OLD_IMAGE), ("pause", "localhost/pause:latest")):
        config["config"]["Entrypoint"] = [f"/usr/bin/{program}"]
        (top / program).write_text(json.dumps(config))
        images.append({"Config": program, "RepoTags": [tag], "Layers": [*new["Layers"], "old.tar"]})
    (top / "manifest.json").write_text(json.dumps(images))
    t.run("tar", "-cf", f"{top}.tar", "-C", top, *(path.name for path in top.iterdir())).ok()
    shutil.rmtree(top)
