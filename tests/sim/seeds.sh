#!/usr/bin/env bash
# Runs the seeds of seeds.txt, each of which once found a bug.
# usage: seeds.sh REPLOG-SIM
set -euo pipefail

sim=$1
failed=0
while read -r seed options; do
    [ -n "$seed" ] || continue
    # shellcheck disable=SC2086 # options are words
    "$sim" --seed "$seed" $options || failed=1
done < <(sed 's/#.*//' "$(dirname "$0")/seeds.txt")
exit $failed
