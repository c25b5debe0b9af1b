"""Compiles and runs the code that protoc generates for Go, with the libraries of Debian."""

import os
import shutil

from documents import ROOT, commands_of
from harness import equal, needs


def test_the_generated_code_compiles_and_appends(t):
    for tool in ("go", "protoc-gen-go", "protoc-gen-go-grpc"):
        needs(shutil.which(tool), f"no {tool}")
    sources = os.path.join(t.dir, "src")
    module = os.path.join(sources, "example.com", "shop")
    os.makedirs(module)
    for file in ("proto/replog.proto", "tests/cluster/clients/stock_client.go"):
        shutil.copy(os.path.join(ROOT, file), module)
    t.run("sh", "-ec", commands_of("docs/use/grpc.md", "Go")[0], cwd=module).ok()
    t.run("protoc", f"--go_out={sources}", f"--go-grpc_out={sources}", "replog.proto",
          cwd=module).ok()  # with the path of go_package
    env = dict(os.environ, GO111MODULE="off", GOPATH=f"{t.dir}:/usr/share/gocode",
               GOCACHE=os.path.join(t.dir, "cache"))
    for package in ("replog/v1", "example.com/shop"):
        t.run("go", "build", package, env=env, cwd=t.dir, timeout=50).ok()
    equal(t.run(os.path.join(t.dir, "shop"), t.cluster(1).endpoints).ok().out, b"Go", "the value")
