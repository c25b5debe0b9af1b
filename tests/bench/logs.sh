#!/usr/bin/env bash
# Measures named logs: many of them, busy neighbours, retention, and a large store. README.md
# describes the method. Installs and builds everything that it needs.
# usage: tests/bench/logs.sh [OPTION...]      (--help lists the options)
set -eu
# shellcheck source=/dev/null
. "$(dirname "$0")/start.sh"
