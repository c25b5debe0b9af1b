#!/usr/bin/env bash
# Installs what is missing, builds, and runs the tests. --help lists the options and the parts.
set -u
cd "$(dirname "$0")/.." || exit 2

# The runner needs Python, which comes with the packages for a build.
if [ ! -x /usr/bin/python3 ] && [[ " $* " != *" --no-install "* ]]; then
    bash deploy/packages.sh || { echo "0 passed, 1 failed"; exit 1; }
fi
python=/usr/bin/python3 # the one that finds the distribution's modules
[ -x "$python" ] || python=python3
exec "$python" -B -c 'import sys; sys.path[:1] = ["tests/runner", "tests/lib"]
import main; sys.exit(main.main())' "$@"
