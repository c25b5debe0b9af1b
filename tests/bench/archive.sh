#!/usr/bin/env bash
# Measures the archive with MinIO: a long history, appends, cold reads and requests. README.md
# describes the method. Installs and builds everything that it needs; MinIO needs micromamba.
# usage: tests/bench/archive.sh [OPTION...]      (--help lists the options)
set -eu
# shellcheck source=/dev/null
. "$(dirname "$0")/start.sh"
