#!/usr/bin/env bash
# Installs what is missing, builds, and runs the tests. The last line is
#   N passed, N failed[, N skipped]
# and the exit status is 0 only if none failed. Nothing is left running.
# usage: tests/run.sh [--long | --fast] [--no-install]
#   (default)     unit tests, simulator, and real clusters; within 10 minutes on two processors
#   --long        all other tests: sanitizers, slow cluster tests, earlier releases, packages,
#                 deliberate bugs, torture, fuzzers and lint; about 35 minutes
#   --fast        the unit tests only, one build (AddressSanitizer and UBSan)
#   --no-install  install no packages
set -u -o pipefail
cd "$(dirname "$0")/.." || exit 2
root=$PWD

mode=short
install=1
for arg in "$@"; do
    case $arg in
    --fast | --long)
        [ "$mode" = short ] || { echo "run.sh: give only one of --fast and --long" >&2; exit 2; }
        mode=${arg#--} ;;
    --no-install) install=0 ;;
    -h | --help) sed -n '2,10s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) echo "run.sh: unknown option $arg (see --help)" >&2; exit 2 ;;
    esac
done

passed=0 failed=0 skipped=0
failures=()
logs=$(mktemp -d "${TMPDIR:-/var/tmp}/replog-tests.XXXXXX") || exit 2
child='' background=''
python=/usr/bin/python3 # the one that finds the distribution's modules
[ -x "$python" ] || python=python3
pytest=("$python" -m pytest --color=no)
export PYTHONDONTWRITEBYTECODE=1
unset REPLOG_ENDPOINTS PYTEST_ADDOPTS

# Ends the running steps and all of their processes: each step has a process group of its own.
finish() {
    local group
    for group in $child $background; do kill -TERM -- "-$group" 2>/dev/null; done
    [ "$failed" != 0 ] || rm -rf "$logs"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

pass() { passed=$((passed + 1)); echo "ok $1"; }
skip() { skipped=$((skipped + 1)); echo "skipped $1"; }
fail() {
    failed=$((failed + 1))
    failures+=("$1")
    echo "FAILED $1"
}
section() { printf '\n== %s (%d s)\n' "$1" "$SECONDS"; }

# step SECONDS LOG SHOWN COMMAND...: runs the command in a process group of its own, with a time
# limit. Meanwhile, the sed script SHOWN prints lines of its output.
step() {
    local limit=$1 log=$2 shown=$3 printer status
    shift 3
    : >"$log"
    setsid timeout -k 10 "$limit" "$@" >>"$log" 2>&1 </dev/null &
    child=$!
    tail -n +1 -s 0.2 -f --pid="$child" "$log" | sed -unE "$shown" &
    printer=$!
    wait "$child"
    status=$?
    # Ends processes that the step has left behind.
    kill -KILL -- "-$child" 2>/dev/null
    child=
    wait "$printer"
    [ "$status" != 124 ] || echo "no end after $limit s" >>"$log"
    return "$status"
}

# single NAME SECONDS COMMAND...: runs a command as one test. Shows every 100th step of a build.
single() {
    local name=$1 limit=$2 log=$logs/${1// /-}.log
    shift 2
    if step "$limit" "$log" 's|^\[([0-9]+00)/([0-9]+)\].*|    step \1 of \2|p' "$@"; then
        pass "$name"
    else
        fail "$name"
        tail -n 40 "$log"
        return 1
    fi
}

# count NAME STATUS: counts the lines "ok NAME", "FAILED NAME" and "skipped NAME: why" in the log of
# a suite. Counts a failure if it has none, or if STATUS is an error although no line is a FAILED.
count() {
    local log=$logs/$1.log line seen=0 before=$failed
    while IFS= read -r line; do
        case $line in
        "ok "*) passed=$((passed + 1)); seen=1 ;;
        "skipped "*) skipped=$((skipped + 1)); seen=1 ;;
        "FAILED "*) failed=$((failed + 1)); failures+=("${line#FAILED }"); seen=1 ;;
        esac
    done <"$log"
    if [ "$seen" = 0 ] || { [ "$2" != 0 ] && [ "$failed" = "$before" ]; }; then
        fail "$1 (status $2)"
        tail -n 20 "$log" | sed 's/^/    /'
    fi
}

# suite NAME SECONDS COMMAND...: runs a command that prints such lines.
suite() {
    local name=$1 limit=$2
    shift 2
    step "$limit" "$logs/$name.log" p "$@"
    count "$name" $?
}

# ---- Commands of steps. A step runs one of them in a new shell: "${call[@]}" FUNCTION ARGUMENT...

call=(bash -o pipefail -c '"$@"' bash)

# compile PRESET [TARGET...]: fails on any warning. Waits if the background builds that preset.
compile() {
    local preset=$1
    shift
    {
        flock 9 && cmake --preset "$preset" &&
            cmake --build --preset "$preset" -j 2 ${1:+--target "$@"}
    } 9>"$logs/$preset.lock"
}

compile_tsan() { compile tsan replogd replog test_replica_threads test_wal_commit; }

# unit_tests DIR OPTION...: runs ctest, and prints a line for each program that count() can read.
unit_tests() {
    local dir=$1 log status test='^ *[0-9]+\/[0-9]+ Test +#[0-9]+: ([^ ]+) \.+'
    shift
    log=$(mktemp)
    ctest --test-dir "$dir" "$@" -j 2 --timeout 300 --no-tests=error --output-on-failure 2>&1 |
        tee "$log" | sed -unE \
        -e "s/$test *Passed +([0-9.]+) sec.*/ok unit \1 (\2 s)/p" \
        -e "s/$test\**(Skipped|Not Run).*/skipped unit \1: \2/p" \
        -e "s/$test\**(Failed|Timeout|Exception|Subprocess).*/FAILED unit \1/p"
    status=$?
    if [ "$status" != 0 ]; then
        echo "-- ends of what failed:"
        grep -vE "$test *Passed|^ +Start |\[ *(RUN|OK) *\]" "$log" | tail -n 80 | sed 's/^/    /'
    fi
    rm -f "$log"
    return "$status"
}

# smoke_tests PRESET PYTEST...: runs five cluster tests with that build. The lines name the build.
smoke_tests() {
    local preset=$1 at=tests/cluster/test
    shift
    "$@" --bin="build-$preset/bin" -n 2 \
        "${at}_basic.py::test_three_nodes_hold_the_same_log" \
        "${at}_failover.py::test_a_killed_follower_catches_up" \
        "${at}_grpc.py::test_health_check_and_watch" \
        "${at}_truncate.py::test_checkpoint_then_truncate" \
        "${at}_failover.py::test_appends_survive_killed_leaders_exactly_once" |
        sed -u -E "s/^(ok|FAILED|skipped) cluster /\1 cluster ($preset) /"
}

# Runs seeds that are new with each commit, because its hash gives the first one, and the same if
# the commit is tested again. Without git the first seed is random.
fresh_seeds() {
    local first count=$1
    first=$(git rev-parse --short=8 HEAD 2>/dev/null | cut -c 1-8)
    [ -n "$first" ] || first=$(od -An -N4 -tx4 /dev/urandom | tr -d ' ')
    first=$((16#$first))
    echo "fresh seeds $first..$((first + count - 1))"
    build/bin/replog-sim --seeds "$first..$((first + count - 1))" --jobs 2 2>&1 &&
        echo "ok sim $count fresh seeds from $first"
}

compile_fuzzers() {
    local sources=(tests/fuzz/fuzz_*.c)
    sources=("${sources[@]##*/}")
    compile fuzz "${sources[@]%.c}"
}

build_clang() {
    local output
    output=$(compile clang 2>&1) && echo "ok build clang" && return
    echo "FAILED build clang"
    tail -n 40 <<<"$output"
}

# ahead NAME COMMAND...: runs a suite, and leaves its output and its status for collect().
ahead() {
    "${@:2}" >"$logs/$1.log" 2>&1
    echo $? >"$logs/$1.status"
}

# Builds ahead, and runs the suites that have no timers, with the processor time that others leave.
work_ahead() {
    # Where Linux divides the time among sessions, the session has a nice value of its own.
    echo 19 2>/dev/null >/proc/self/autogroup
    renice -n 19 -p $$ >/dev/null
    { compile asan; compile_fuzzers; compile_tsan; } >/dev/null 2>&1 # their steps report errors
    export GLIBC_TUNABLES=glibc.malloc.hugetlb=1 # fewer page faults
    ahead clang build_clang
    ahead lint bash tests/lint.sh --build build
    ahead sim-fresh fresh_seeds 200
    ahead mutants "$python" -u tests/sim/mutants.py --build build-mutants --jobs 2
}
export logs python
export -f compile compile_tsan compile_fuzzers build_clang unit_tests smoke_tests fresh_seeds \
    ahead work_ahead

# Waits for work_ahead, and counts its results.
collect() {
    local name
    wait "$background"
    kill -KILL -- "-$background" 2>/dev/null
    background=
    for name in clang lint sim-fresh mutants; do
        touch "$logs/$name.log"
        cat "$logs/$name.log"
        count "$name" "$(cat "$logs/$name.status" 2>/dev/null || echo 124)"
    done
}

# ---- The three runs

build() { single "build $1" 1500 "${call[@]}" compile "$@"; }

run_fast() {
    section "unit tests under AddressSanitizer and UBSan"
    build asan && suite unit-asan 1200 "${call[@]}" unit_tests build-asan -LE 'cluster|bench|sim'
}

run_short() {
    section "build"
    build release || return
    section "unit tests and simulator"
    suite unit 1200 "${call[@]}" unit_tests build -LE 'cluster|bench' -E '^sim_shrink$'
    section "cluster tests"
    # Most of these tests wait for timers, so three of them share two processors.
    suite cluster 1800 "${pytest[@]}" tests/cluster -m 'not long' -n 3
    section "quickstart"
    single quickstart 600 bash deploy/quickstart.sh --no-install
}

run_long_release() {
    section "slow cluster tests"
    suite cluster 1800 "${pytest[@]}" tests/cluster -m long -n 3
    section "released versions"
    suite releases 1200 "${pytest[@]}" tests/releases -n 3

    section "Debian packages and the container image"
    if ! command -v dpkg-buildpackage >/dev/null; then
        skip "packages: no dpkg-buildpackage"
    elif single package 900 bash deploy/package.sh --no-install; then
        if [ "$(id -u)" = 0 ]; then
            single image 600 bash deploy/image.sh --no-install
        else
            skip "image: needs root"
        fi
        suite packages 1200 "${pytest[@]}" tests/packages -n 2
    fi

    section "torture"
    suite torture 1500 "${pytest[@]}" tests/torture -n 2
}

run_long() {
    local preset
    section "build"
    if build release; then
        setsid timeout -k 10 5400 "${call[@]}" work_ahead >/dev/null 2>&1 </dev/null &
        background=$!
        run_long_release
    fi
    run_fast

    section "fuzzers"
    suite fuzz 900 flock "$logs/fuzz.lock" bash tests/fuzz/run.sh --seconds 2 --jobs 2

    section "threads under ThreadSanitizer"
    export TSAN_OPTIONS="suppressions='$root/tests/tsan.supp' halt_on_error=0 exitcode=98"
    single "build tsan" 1500 "${call[@]}" compile_tsan &&
        suite threads 300 "${call[@]}" unit_tests build-tsan -R '^test_(replica_threads|wal_commit)$'

    section "cluster tests under the sanitizers"
    for preset in asan tsan; do
        [ -x "build-$preset/bin/replogd" ] || continue
        REPLOG_TEST_SLOW=4 ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0 \
            suite "smoke-$preset" 900 "${call[@]}" smoke_tests "$preset" "${pytest[@]}"
    done

    [ -n "$background" ] || return
    section "from the background: clang, lint, new seeds, and deliberate bugs"
    collect
    section "smaller runs for deliberate bugs"
    suite sim-shrink 900 "${call[@]}" unit_tests build -R '^sim_shrink$'
}

# Runs on the terminal and not as a step, so that sudo can ask for a password.
install_packages() {
    section "packages"
    case $mode in
    fast) bash deploy/packages.sh --unit-tests ;;
    short) bash deploy/packages.sh --short-tests ;;
    long) bash deploy/packages.sh --tests ;;
    esac
}

if [ "$install" = 0 ] || install_packages; then
    # The tests connect to this machine only.
    unset http_proxy https_proxy grpc_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
    export ASAN_OPTIONS=detect_leaks=1:abort_on_error=0:exitcode=99
    export UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1
    case $mode in
    fast) run_fast ;;
    short) run_short ;;
    long) run_long ;;
    esac
else
    fail "packages"
fi

printf '\n'
if [ "$failed" != 0 ]; then
    echo "failed:"
    printf '  %s\n' "${failures[@]}"
    echo "logs: $logs"
fi
echo "took $SECONDS s"
if [ "$skipped" != 0 ]; then
    echo "$passed passed, $failed failed, $skipped skipped"
else
    echo "$passed passed, $failed failed"
fi
[ "$failed" = 0 ]
