#!/usr/bin/env bash
# Builds with the preset coverage, runs the tests that take minutes at most, and prints for each
# file of src/, server/ and client/ how many lines were reached, and which were not.
# usage: tests/coverage.sh [--no-run] [--lines FILE]
#   --no-run      run nothing; evaluate earlier runs in build-coverage
#   --lines FILE  print the lines of one file that were not reached
set -euo pipefail
cd "$(dirname "$0")/.."

run=1 lines=
while [ $# -gt 0 ]; do
    case $1 in
    --no-run) run=0 ;;
    --lines) lines=${2:?--lines needs a file}; shift ;;
    -h | --help) sed -n '2,6s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) echo "coverage.sh: unknown option $1 (see --help)" >&2; exit 2 ;;
    esac
    shift
done

dir=build-coverage
if [ "$run" = 1 ]; then
    cmake --preset coverage >/dev/null
    cmake --build --preset coverage -j 2 | tail -n 1
    find "$dir" -name '*.gcda' -delete
    # Failures are ignored: other suites report them, and the lines count all the same.
    ctest --test-dir "$dir" -LE 'cluster|bench' -j 2 --timeout 600 >"$dir/ctest.log" 2>&1 ||
        echo "coverage.sh: some unit tests failed, see $dir/ctest.log" >&2
    /usr/bin/python3 -m pytest tests/cluster --bin="$dir/bin" -n 2 >"$dir/cluster.log" 2>&1 ||
        echo "coverage.sh: some cluster tests failed, see $dir/cluster.log" >&2
    "$dir/bin/replog-sim" --seeds 1..100 --jobs 2 >"$dir/sim.log" 2>&1 ||
        echo "coverage.sh: some seeds failed, see $dir/sim.log" >&2
fi
exec /usr/bin/python3 tests/coverage.py "$dir" ${lines:+"$lines"}
