#!/usr/bin/env bash
# Static checks, each one test: prints "ok NAME", "FAILED NAME" or "skipped NAME: why".
#   format    clang-format on every file of C or C++
#   tidy      clang-tidy without its path analyzer, on every such file that tests/lint/exempt.txt
#             does not list
#   analyzer  the path analyzer of clang-tidy, on every such file of the product
#   headers   every header compiles alone, with gcc and clang; public ones as C11 and C++ too
#   shell     bash -n on every script
#   python (flake8), shellcheck, eslint
#             on every file of their language that tests/lint/exempt.txt does not list
#   go        gofmt on all Go files; `go vet` runs when those of the benchmark are built
#   mypy, tsc the same, but not on tests
#   paths     nothing in the tree depends on a place outside it
#   width     no line of a comment or document is longer than 100 columns
#   verbs     comments of functions in headers start with a verb
#   words     no word of the old dialect (the list is in lint_text.py, the rules in CONTRIBUTING.md)
#   layers    includes run one way, and each part of the core has one writer
#   mutants   every edit of tests/sim/mutants.txt (deliberate bugs) still applies to the source
#   links     links and paths in documents exist; no sentence stands in two documents
#   events    docs/reference/log-events.md explains each log line above INFO
# usage: tests/lint.sh [--build DIR | --no-build] [--changed] [--since REVISION] [--in FOLDER]
#                      [CHECK...]
#   --no-build        leaves out the checks that need a build: headers, tidy and analyzer
#   --changed         tidy, analyzer: only uncommitted files, with three times as many paths
#   --in FOLDER       tidy, analyzer: only the files in that folder, without its subfolders
#   --since REVISION  width, verbs, words, links, events: only lines that changed since then;
#                     tidy, analyzer: only such files, or all if the history lacks the revision
set -u -o pipefail
cd "$(dirname "$0")/.." || exit 2

build=build
changed=0
folder='.*'
since=()
checks=()
with_build=(headers tidy analyzer)
while [ $# -gt 0 ]; do
    case $1 in
    --build) build=${2:?}; shift ;;
    --no-build) with_build=() ;;
    --changed) changed=1 ;;
    --in) folder=${2:?}; shift ;;
    --since) since=(--since "${2:?}"); shift ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) checks+=("$1") ;;
    esac
    shift
done
[ "${#checks[@]}" != 0 ] || checks=(format shell shellcheck python mypy go eslint tsc paths
    width verbs words links events layers mutants "${with_build[@]}")

# Other versions of clang-format and clang-tidy give other results.
tool_version=14
is_the_version() { # COMMAND
    command -v "$1" >/dev/null || { why="no $1"; return 1; }
    local version
    version=$("$1" --version | sed -n 's/.*version \([0-9]*\)\..*/\1/p')
    [ "$version" = "$tool_version" ] && return 0
    why="$1 is version $version, the project's is $tool_version"
    return 1
}

c_files() { find src include server client tests docs \( -name '*.[ch]' -o -name '*.cc' \) -type f | sort; }

check_format() {
    is_the_version clang-format || return 77
    c_files | xargs -r -d '\n' clang-format --dry-run -Werror
}

# tidy OPTION...: checks the files that its input names. The compile commands are those of gcc, with
# warnings and a name of the standard that clang may not know.
tidy() {
    mkdir -p "$build/tidy"
    sed 's/-std=c++23/-std=c++2b/' "$build/compile_commands.json" >"$build/tidy/compile_commands.json"
    xargs -r -P 2 -n 2 clang-tidy -p "$build/tidy" --quiet "$@" \
        --extra-arg=-Wno-unknown-warning-option \
        --extra-arg=-I{"$PWD","$PWD/src","$PWD/include"} \
        --extra-arg=-I"$(realpath "$build")/proto/gen" 2>/dev/null |
        sed -n '/: \(error\|warning\): /p'
}

# changed_files REVISION: leaves out files that only have a new place, new includes or a new guard.
changed_files() {
    git diff --numstat -z -M -l0 -I '^#(include "|(ifndef|define) [A-Z0-9_]+_H$)' "$1" -- |
        awk -v 'RS=\0' -F '\t' '{ lines = $1 + $2; path = $3 }
            path == "" { getline; getline path } lines { print path }'
}

# Sets `sources` to the files for clang-tidy.
find_sources() {
    is_the_version clang-tidy || return 77
    [ -f "$build/compile_commands.json" ] || { why="no $build/compile_commands.json"; return 77; }
    # Only a benchmark installs the headers for peers/. A test generates those for the stock client.
    sources=$(c_files | grep -P '^(src|server|client|tests)/(?!bench/peers/).*\.cc?$' | not_exempt |
        grep -v /stock_client.cc | grep "^$folder/[^/]*\$" || true)
    [ "$changed" = 1 ] || [ "${#since[@]}" != 0 ] || return 0
    local new included
    new=$(changed_files "${since[1]:-HEAD}" && git ls-files -o --exclude-standard) || return 0
    ! grep -qE '(^|/)\.clang-tidy$' <<<"$new" || return 0
    sources=$(grep -xFf <(echo "$new") <<<"$sources" || true)
    # A changed header is checked by itself, unless one of those files of the product includes it.
    included=$(not_tests <<<"$sources" |
        xargs -r sed -n 's|^#include "\(.*\)"$|\1\nsrc/\1|p')
    sources+=$'\n'$(c_files | grep '\.h$' | not_tests | not_exempt | grep -xFf <(echo "$new") |
        grep -vxFf <(echo "$included") || true)
}

check_tidy() {
    find_sources || return
    tidy '--checks=-clang-analyzer-*' --extra-arg=-w <<<"$sources"
}

check_analyzer() {
    find_sources || return
    not_tests <<<"$sources" |
        tidy --extra-arg={-Xclang,-analyzer-config,-Xclang,max-nodes=$((changed ? 225000 : 75000))}
}

check_headers() {
    local flags header compiler bad=0
    [ -d "$build/proto/gen" ] || { why="no $build/proto/gen: build first"; return 77; }
    flags="-D_GNU_SOURCE -I. -Isrc -Iinclude -I$build/proto/gen $(pkg-config --cflags libprotobuf-c)"
    local c="-std=c2x -fsyntax-only -Wall -Wextra -Wpedantic -Wconversion -Wshadow -Werror -x c"
    for compiler in gcc clang; do
        command -v $compiler >/dev/null || continue
        while read -r header; do
            # shellcheck disable=SC2086
            echo "#include \"$header\"" | $compiler $flags $c - || { echo "$header ($compiler)"; bad=1; }
        done < <(c_files | grep '\.h$' | grep -v '^tests/')
    done
    for header in include/replog/*.h; do
        # shellcheck disable=SC2086
        echo "#include \"$header\"" | gcc -Iinclude -I. ${c/c2x/c11} - ||
            { echo "$header (as C11)"; bad=1; }
        echo "#include \"$header\"" |
            g++ -std=c++11 -fsyntax-only -Wall -Wextra -Wpedantic -Werror -Iinclude -I. -x c++ - ||
            { echo "$header (as C++)"; bad=1; }
    done
    return $bad
}

# files_like REGEX: prints the files of the project whose paths match.
files_like() {
    find . \( -path ./.git -o -path './build*' -o -name node_modules -o -path ./client/node/dist \) \
        -prune -o -type f -printf '%P\n' | sort | { grep -E "$1" || true; }
}
not_exempt() { grep -vxFf tests/lint/exempt.txt || true; }
not_tests() { grep -v '^tests/' || true; }
each() { xargs -r -d '\n' "$@"; }
scripts='\.(sh|bash)$|^\.ci/run$|^deploy/debian/.*\.(pre|post)(inst|rm)$'

check_shell() { files_like "$scripts" | each -n 1 bash -n; }

check_shellcheck() {
    command -v shellcheck >/dev/null || { why="no shellcheck"; return 77; }
    files_like "$scripts" | not_exempt | each shellcheck --norc
}

check_python() {
    /usr/bin/python3 -c 'import flake8' 2>/dev/null || { why="no flake8"; return 77; }
    files_like '\.py$' | not_exempt |
        each /usr/bin/python3 -m flake8 --isolated --max-line-length 100
}

check_go() {
    command -v gofmt >/dev/null || { why="no gofmt"; return 77; }
    ! gofmt -d tests 2>&1 | grep .
}

check_mypy() {
    /usr/bin/python3 -c 'import mypy' 2>/dev/null || { why="no mypy"; return 77; }
    files_like '\.py$' | not_exempt | not_tests | each /usr/bin/python3 -m mypy --strict \
        --no-warn-unused-ignores --follow-imports=silent --cache-dir=/dev/null
}

# Sets `modules` to the packages of tests/lint/package.json. Installs them the first time.
find_modules() {
    if ! command -v npm >/dev/null || ! node -e 'process.exit(+(parseInt(process.versions.node) < 26))'; then
        why="no Node.js 26"
        return 77
    fi
    modules=$(PYTHONPATH=tests/lib python3 -B -c \
        'import npm, pathlib; print(npm.node_modules(pathlib.Path("tests/lint")))')
}

check_eslint() {
    find_modules || return
    files_like '\.[cm]?js$' | not_exempt | NODE_PATH=$modules each "$modules/.bin/eslint" \
        --config tests/lint/eslint.config.cjs --max-warnings 0
}

# The cluster tests node.* compile client/node with its own, strict settings. tsc also checks
# the files that a file imports, so the errors of exempt ones are left out.
check_tsc() {
    find_modules || return
    local found
    found=$(files_like '\.[cm]?[jt]s$' | not_exempt | not_tests |
        { grep -v '^client/node/' || true; } |
        each "$modules/.bin/tsc" --strict --noEmit --allowJs --checkJs --skipLibCheck \
            --module node16 --target es2022 2>&1) && return 0
    [ -n "$found" ] || return 1
    [ -z "$(grep -v '^ ' <<<"$found" | cut -d '(' -f 1 | not_exempt)" ] && return 0
    echo "$found"
    return 1
}

# Finds absolute paths of somebody's machine: a clone must build and pass its tests anywhere.
check_paths() {
    local files found
    mapfile -d '' -t files < <(find . \( -path ./.git -o -path './build*' -o -name __pycache__ \) \
        -prune -o -type f ! -path ./tests/lint.sh -print0)
    [ "${#files[@]}" -gt 100 ] || { echo "only ${#files[@]} files"; return 1; }
    found=$(printf '%s\0' "${files[@]}" |
        xargs -0 grep -HInE '(^|[^[:alnum:]_.-])(/home/[a-z]+|/root)/' 2>&1)
    [ -z "$found" ] || { echo "$found"; return 1; }
}

text_check() { # NAME
    git rev-parse --git-dir >/dev/null 2>&1 || { why="no git clone"; return 77; }
    python3 tests/lint_text.py "${since[@]}" "$1"
}
check_width() { text_check width; }
check_verbs() { text_check verbs; }
check_words() { text_check words; }
check_links() { text_check links; }
check_events() { text_check events; }
check_mutants() { python3 tests/sim/mutant_build.py --check; }
check_layers() { python3 tests/lint_layers.py; }

failed=0
for name in "${checks[@]}"; do
    declare -F "check_$name" >/dev/null || { echo "lint.sh: no check named $name" >&2; exit 2; }
    why=""
    log=$(mktemp)
    "check_$name" >"$log" 2>&1
    case $? in
    0) echo "ok lint $name" ;;
    77) echo "skipped lint $name: $why" ;;
    *) echo "FAILED lint $name"; tail -n 40 "$log"; failed=1 ;;
    esac
    rm -f "$log"
done
exit $failed
