#!/usr/bin/env bash
# Installs the packages that are needed to build replog on Debian 12 or 13, and on request those for
# the tests. Without apt, or without root and sudo, it only checks that the machine has the programs
# and libraries, and lists the missing ones.
set -euo pipefail

usage() {
    echo "usage: deploy/packages.sh [--packages] [--image] [--unit-tests] [--short-tests]"
    echo "                          [--ci-tests] [--tests] [--bench] [--list]"
    echo "  --packages     also the tools of deploy/package.sh, which builds Debian packages"
    echo "  --image        also the tools of deploy/image.sh, which builds the container image"
    echo "  --unit-tests   also what tests/run.sh --fast needs"
    echo "  --short-tests  also what tests/run.sh needs"
    echo "  --ci-tests     also what tests/run.sh --ci needs"
    echo "  --tests        all of these, and what tests/run.sh --long needs;"
    echo "                 nginx, HAProxy and containerd are only unpacked, into ~/.cache/replog-tests;"
    echo "                 so are moto and, if there is micromamba, MinIO, SeaweedFS and rclone"
    echo "  --bench        also what tests/bench/run.sh needs"
    echo "  --list         print the names and install nothing"
}

build=(build-essential cmake ninja-build pkg-config python3
    libnng-dev libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler protobuf-compiler
    librocksdb-dev libxxhash-dev libmicrohttpd-dev zlib1g-dev libssl-dev
    libjansson-dev libcurl4-openssl-dev libexpat1-dev liblz4-dev libzstd-dev libsnappy-dev
    libisal-dev libre2-dev librdkafka-dev libyajl-dev)
unit_tests=(libcmocka-dev python3-grpcio python3-protobuf)
short_tests=(python3-pytest python3-pytest-forked python3-pytest-timeout python3-pytest-xdist
    procps util-linux iproute2 strace binutils openssl kcat python3-kafka python3-confluent-kafka)
# A Node.js from another source is good enough, and its package may conflict with Debian's npm.
command -v node >/dev/null || short_tests+=(nodejs)
command -v npm >/dev/null || short_tests+=(npm)
ci_tests=(git ccache abigail-tools mypy flake8 shellcheck clang clang-tidy clang-format
    maven default-jdk-headless python3-venv)
# libclang-rt-dev (the sanitizers' runtime for clang) follows clang's version in both releases.
long_tests=(man-db chromium chromium-driver python3-selenium fonts-liberation
    python3-pip python3-setuptools python3-wheel python3-yaml gunicorn
    python3-matplotlib libgrpc++-dev libprotobuf-dev protobuf-compiler-grpc
    golang-go protoc-gen-go protoc-gen-go-grpc golang-google-grpc-dev golang-google-protobuf-dev
    libclang-rt-dev e2fsprogs xfsprogs mount nftables
    lintian systemd-container podman podman-compose netavark aardvark-dns iptables runc curl
    containernetworking-plugins)
bench=(git curl util-linux mount e2fsprogs iproute2 valgrind maven libraft-dev libuv1-dev libsqlite3-dev
    python3-pip python3-matplotlib chromium chromium-driver python3-selenium)
packages=(debhelper)
image=(mmdebstrap buildah)

# Adds the packages that the builds of the released versions need.
want_releases() {
    local name names
    names=$(grep '^ ' "$(dirname "$0")/../tests/releases/releases.txt")
    for name in $names; do
        [[ " ${wanted[*]} " == *" $name "* ]] || wanted+=("$name")
    done
}

wanted=("${build[@]}")
list_only=0
unpacked=()
for arg in "$@"; do
    case $arg in
    --packages) wanted+=("${packages[@]}") ;;
    --image) wanted+=("${image[@]}") ;;
    --unit-tests) wanted+=("${unit_tests[@]}") ;;
    --short-tests) wanted+=("${unit_tests[@]}" "${short_tests[@]}") ;;
    --ci-tests)
        wanted+=("${unit_tests[@]}" "${short_tests[@]}" "${ci_tests[@]}")
        want_releases
        ;;
    --tests)
        wanted+=("${unit_tests[@]}" "${short_tests[@]}" "${ci_tests[@]}" "${long_tests[@]}"
            "${packages[@]}" "${image[@]}")
        want_releases
        unpacked=(nginx haproxy containerd)
        ;;
    --bench) wanted+=("${unit_tests[@]}" "${short_tests[@]}" "${bench[@]}") ;;
    --list) list_only=1 ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
    esac
done
if [ "$list_only" = 1 ]; then
    printf '%s\n' "${wanted[@]}"
    exit 0
fi

has_program() { command -v "$1" >/dev/null; }
has_module() { "$(command -v /usr/bin/python3 || echo python3)" -c "import $1" 2>/dev/null; }
has_library() { pkg-config --exists "$1" 2>/dev/null; }
# Looks where the compiler and CMake look, for libraries that may have no file for pkg-config.
has_header() {
    local prefixes=${CMAKE_PREFIX_PATH:-}
    echo "#include <$1>" |
        CPATH=${CPATH:-}${prefixes:+:${prefixes//://include:}/include} "${CC:-cc}" -E - &>/dev/null
}

# Returns false if the machine lacks the content of a package, from whatever source. Packages that
# are not named here are optional: a test that needs one is skipped. Without librdkafka-dev, the build
# leaves out replog-import.
is_usable() {
    case $1 in
    build-essential) has_program "${CC:-cc}" && has_program "${CXX:-c++}" ;;
    cmake | pkg-config | python3) has_program "$1" ;;
    ninja-build) has_program ninja ;;
    protobuf-c-compiler) has_program protoc-c ;;
    protobuf-compiler) has_program protoc ;;
    libnng-dev) has_header nng/nng.h ;;
    librocksdb-dev) has_header rocksdb/c.h ;;
    zlib1g-dev) has_header zlib.h ;;
    libssl-dev) has_header openssl/ssl.h ;;
    libnghttp2-dev | libprotobuf-c-dev | libxxhash-dev | libmicrohttpd-dev) has_library "${1%-dev}" ;;
    libjansson-dev) has_library jansson ;;
    libyajl-dev) has_library yajl ;;
    libcurl4-openssl-dev) has_library libcurl ;;
    liblz4-dev | libzstd-dev | libisal-dev) has_library "${1%-dev}" ;;
    libsnappy-dev) has_header snappy-c.h ;;
    libre2-dev) has_library re2 ;;
    libexpat1-dev) has_library expat ;;
    libcmocka-dev) has_library cmocka ;;
    python3-grpcio) has_module grpc ;;
    python3-protobuf) has_module google.protobuf ;;
    python3-pytest) has_module pytest ;;
    python3-pytest-forked) has_module pytest_forked ;;
    python3-pytest-timeout) has_module pytest_timeout ;;
    python3-pytest-xdist) has_module xdist ;;
    debhelper) has_program dh || [ "${#unpacked[@]}" != 0 ] ;; # optional for --tests
    mmdebstrap | buildah) has_program "$1" || [ "${#unpacked[@]}" != 0 ] ;;
    esac
}

# cannot_install WHY PACKAGE...: ends the script, with success if the machine is usable as it is.
cannot_install() {
    local why=$1 name lacking=()
    shift
    for name in "$@"; do is_usable "$name" || lacking+=("$name"); done
    if [ "${#lacking[@]}" = 0 ]; then
        echo "packages.sh: $why, so it uses what this machine has. Tests that lack a tool are skipped."
        exit 0
    fi
    echo "packages.sh: $why. Install these packages of Debian, or their equivalents:" >&2
    printf '  %s\n' "${lacking[@]}" >&2
    exit 1
}

if ! has_program dpkg-query || ! has_program apt-get; then
    cannot_install "there is no apt" "${wanted[@]}"
fi

# Prints the names of the given packages that are not installed. pkgconf provides "pkg-config", too.
missing() {
    local name
    for name in "$@"; do
        case $(dpkg-query -W -f '${db:Status-Status}' "$name" 2>/dev/null) in
        installed*) ;;
        *) [ "$name" = pkg-config ] && command -v pkg-config >/dev/null || echo "$name" ;;
        esac
    done
}

# Unpacks the servers whose installation would start a service.
unpack() {
    local lib
    lib=$(dirname "$0")/../tests/lib
    [ "${#unpacked[@]}" != 0 ] || return 0
    python3 -B "$lib/debian_programs.py" "${unpacked[@]}" ||
        echo "packages.sh: the tests that need ${unpacked[*]} will be skipped" >&2
    python3 -B "$lib/s3_servers.py" || echo "packages.sh: the tests with S3 servers will be skipped" >&2
}

mapfile -t need < <(missing "${wanted[@]}")
if [ "${#need[@]}" = 0 ]; then
    unpack
    exit 0
fi

as_root=()
if [ "$(id -u)" != 0 ]; then
    has_program sudo || cannot_install "it is not root, and there is no sudo" "${need[@]}"
    as_root=(sudo)
    # Without a terminal, nobody can type a password, so sudo must fail instead of asking.
    [ -t 0 ] || as_root=(sudo -n)
    echo "packages.sh: needs sudo for: ${need[*]}"
    "${as_root[@]}" true || cannot_install "sudo has refused" "${need[@]}"
fi

log=$(mktemp)
trap 'rm -f "$log"' EXIT

# apt_get TRIES ARGUMENT...: runs apt-get without output, and waits for dpkg's lock up to a minute.
apt_get() {
    local tries=$1 attempt
    shift
    for ((attempt = 1; attempt <= tries; attempt++)); do
        if "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -y \
            -o DPkg::Lock::Timeout=60 -o Acquire::Retries=3 -o Dpkg::Use-Pty=0 \
            "$@" >"$log" 2>&1 </dev/null; then
            return 0
        fi
        [ "$attempt" = "$tries" ] || sleep $((attempt * 5))
    done
    return 1
}

echo "packages.sh: installing ${#need[@]} packages: ${need[*]}"
# Tries without an update first. On a fresh machine the package lists may be missing or old.
install_all() { apt_get "$1" install --no-install-recommends "${need[@]}"; }
# Updates the package lists. Tries again if a list could not be fetched, and then continues without
# it: a list that replog does not need may no longer exist.
update() { apt_get 2 -o APT::Update::Error-Mode=any update || apt_get 1 update; }
if ! install_all 1 && ! { update && install_all 3; }; then
    echo "packages.sh: apt-get failed:" >&2
    tail -n 20 "$log" >&2
    cannot_install "the installation has failed" "${need[@]}"
fi

mapfile -t still < <(missing "${need[@]}")
if [ "${#still[@]}" != 0 ]; then
    echo "packages.sh: still missing after the installation: ${still[*]}" >&2
    exit 1
fi
unpack
