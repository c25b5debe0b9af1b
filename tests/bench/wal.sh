#!/usr/bin/env bash
# Compares the log library replog/wal.h with the write-ahead logs of RocksDB and SQLite, and with a
# bare overwrite+fdatasync. README.md describes the method. Installs and builds everything
# that it needs.
# usage: tests/bench/wal.sh [OPTION...]      (--help lists the options)
set -eu
. "$(dirname "$0")/start.sh"
