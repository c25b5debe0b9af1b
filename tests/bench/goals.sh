#!/usr/bin/env bash
# Measures how replog catches up, reads, opens a long log and fails over, and how much memory it
# needs. README.md describes the method. Installs and builds everything that it needs.
# usage: tests/bench/goals.sh [OPTION...]      (--help lists the options)
set -eu
. "$(dirname "$0")/start.sh"
