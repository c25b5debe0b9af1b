#!/usr/bin/env bash
# Measures shared consumers: the rate of jobs, idle workers, and a large backlog. README.md
# describes the method. Installs and builds everything that it needs.
# usage: tests/bench/jobs.sh [OPTION...]      (--help lists the options)
set -eu
# shellcheck source=/dev/null
. "$(dirname "$0")/start.sh"
