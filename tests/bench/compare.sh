#!/usr/bin/env bash
# Compares replog with etcd, NATS JetStream, Redis, libraft and ZooKeeper on this machine, and
# measures the limits of the machine in the same run. README.md describes the method.
# Installs and builds everything that it needs.
# usage: tests/bench/compare.sh [OPTION...]      (--help lists the options)
set -eu
. "$(dirname "$0")/start.sh"
