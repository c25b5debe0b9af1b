#!/usr/bin/env bash
# Builds the fuzz targets, and runs each on its corpus (tests/fuzz/corpus/TARGET) for some seconds.
# Prints one line for each:
#   ok fuzz NAME (T s) with N runs, C edges
#   FAILED fuzz NAME: the error, then the command that repeats it; or "its seeds" (accepted.sh)
# The exit status is 1 if a target failed. Without clang and libFuzzer: "skipped fuzz: why", and 0.
# usage: tests/fuzz/run.sh [--seconds N] [--build DIR] [--work DIR] [--jobs N] [--no-build]
#                          [--seed N] [TARGET...]
#   --seconds N  time for each target; default 5
#   --build DIR  build directory; default build-fuzz
#   --work DIR   keeps interesting inputs there for the next run; default: none are kept
#   --jobs N     targets at a time; default 1
#   --seed N     seed of the mutations; default: a random one
# A failing input is copied to failed/ in the build directory. To make it a regression test, move it
# to tests/fuzz/corpus/TARGET/ under a name that describes it.
set -euo pipefail
cd "$(dirname "$0")/../.."

seconds=5
build=build-fuzz
work=
jobs=1
seed=0
compile=1
targets=()
while [ $# -gt 0 ]; do
    case $1 in
    --seconds) seconds=${2:?}; shift ;;
    --build) build=${2:?}; shift ;;
    --work) work=${2:?}; shift ;;
    --jobs) jobs=${2:?}; shift ;;
    --seed) seed=${2:?}; shift ;;
    --no-build) compile=0 ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    -*) echo "run.sh: unknown option $1 (see --help)" >&2; exit 2 ;;
    *) targets+=("$1") ;;
    esac
    shift
done
case $seconds$jobs$seed in *[!0-9]*) echo "run.sh: --seconds, --jobs and --seed take whole numbers" >&2; exit 2 ;; esac

known=()
for source in tests/fuzz/fuzz_*.c; do
    name=${source##*/fuzz_}
    known+=("${name%.c}")
done
[ "${#targets[@]}" != 0 ] || targets=("${known[@]}")
for target in "${targets[@]}"; do
    [ -f "tests/fuzz/fuzz_$target.c" ] || { echo "run.sh: no target $target; there are: ${known[*]}" >&2; exit 2; }
done

temporary=$(mktemp -d "${TMPDIR:-/var/tmp}/replog-fuzz.XXXXXX")
trap 'rm -rf "$temporary"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

if [ "$compile" = 1 ]; then
    probe='int LLVMFuzzerTestOneInput(const unsigned char *d, unsigned long n) { return d && n ? 0 : 0; }'
    if ! clang -fsanitize=fuzzer,address -x c - -o "$temporary/probe" <<<"$probe" 2>/dev/null; then
        echo "skipped fuzz: no clang with libFuzzer and AddressSanitizer"
        exit 0
    fi
    if ! { cmake --preset fuzz -B "$build" && cmake --build "$build" -j 2 --target "${targets[@]/#/fuzz_}"; } \
        >"$temporary/build.log" 2>&1; then
        tail -n 30 "$temporary/build.log"
        echo "FAILED fuzz build"
        exit 1
    fi
fi

export ASAN_OPTIONS=quarantine_size_mb=8:malloc_context_size=12:detect_leaks=1:allocator_may_return_null=1
export UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1

# Prints the maximum length of inputs for a target. Longer ones are not worth their time.
max_len() {
    case $1 in
    wal_image) echo 24000 ;;
    wal_damage | replica_lies) echo 512 ;;
    options) echo 8000 ;;
    *) echo 4096 ;;
    esac
}

run_one() {
    local target=$1 log=$temporary/$1.log status=0 corpus=tests/fuzz/corpus/$1 began=$SECONDS
    local found=${work:-$temporary/found}/$target
    mkdir -p "$found" "$build/failed"
    if ! tests/fuzz/accepted.sh --build "$build" "$target" >"$log" 2>&1; then
        sed 's/^/    /' "$log"
        echo "FAILED fuzz $target: its seeds"
        return 1
    fi
    local dirs=("$found") dictionary=()
    [ ! -d "$corpus" ] || dirs+=("$corpus")
    [ ! -f "tests/fuzz/$target.dict" ] || dictionary=(-dict="tests/fuzz/$target.dict")
    timeout -k 10 $((seconds + 120)) "$build/fuzz/fuzz_$target" "${dictionary[@]}" -max_total_time="$seconds" \
        -max_len="$(max_len "$target")" -len_control=0 -timeout=25 -rss_limit_mb=2048 -print_final_stats=1 \
        -seed="$seed" -artifact_prefix="$build/failed/$target-" "${dirs[@]}" >"$log" 2>&1 </dev/null || status=$?
    local runs edges
    runs=$(sed -n 's/^stat::number_of_executed_units: *//p' "$log" | tail -n 1)
    edges=$(grep -oE 'cov: [0-9]+' "$log" | tail -n 1 | cut -c6- || true)
    if [ "$status" = 0 ] && [ -n "$runs" ] && [ "$runs" -gt 0 ]; then
        echo "ok fuzz $target ($((SECONDS - began)) s) with $runs runs, ${edges:-0} edges"
        return 0
    fi
    local artefact
    artefact=$(sed -n 's/.*Test unit written to //p' "$log" | tail -n 1)
    # libFuzzer does not write a failing seed again
    [ -n "$artefact" ] || artefact=$(sed -n 's/^Running: //p' "$log" | tail -n 1)
    grep -vE '^#[0-9]+[[:space:]]' "$log" | tail -n 40 | sed 's/^/    /'
    echo "FAILED fuzz $target: [fuzz-$target] $(grep -m 1 '^SUMMARY' "$log" || echo "status $status")"
    [ -z "$artefact" ] || echo "  replay: $build/fuzz/fuzz_$target $artefact"
    return 1
}

failed=0
running=0
for target in "${targets[@]}"; do
    (trap 'cat "$temporary/$target.out"' EXIT; run_one "$target" >"$temporary/$target.out") &
    running=$((running + 1))
    if [ "$running" -ge "$jobs" ]; then
        wait -n || failed=1
        running=$((running - 1))
    fi
done
while [ "$running" -gt 0 ]; do
    wait -n || failed=1
    running=$((running - 1))
done
exit "$failed"
