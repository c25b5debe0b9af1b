#!/usr/bin/env bash
# Measures the figures of docs/performance.md. README.md has the method.
# usage: tests/bench/run.sh [OPTION...] [GROUP...]      (--help lists them)
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
[ -x /usr/bin/python3 ] || bash "$root/deploy/packages.sh"
PYTHONPATH=$root/tests/lib exec /usr/bin/python3 -B "$root/tests/bench/run.py" "$@"
