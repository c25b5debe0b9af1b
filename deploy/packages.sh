#!/usr/bin/env bash
# Installs the packages that are needed to build replog on Debian 12 or 13, and with --tests also
# those for the tests. Needs root or sudo, unless all of them are installed already.
set -euo pipefail

usage() {
    echo "usage: deploy/packages.sh [--packages] [--image] [--tests] [--list]"
    echo "  --packages  also the tools of deploy/package.sh, which builds Debian packages"
    echo "  --image     also the tools of deploy/image.sh, which builds the container image"
    echo "  --tests     all of these, and the libraries and tools that the tests need;"
    echo "              nginx and HAProxy are only unpacked, into ~/.cache/replog-tests"
    echo "  --list      print the names and install nothing"
}

build=(build-essential cmake ninja-build pkg-config python3
    libnng-dev libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler protobuf-compiler
    librocksdb-dev libxxhash-dev libmicrohttpd-dev libinih-dev zlib1g-dev libssl-dev
    libjansson-dev)
# libclang-rt-dev (the sanitizers' runtime for clang) follows clang's version in both releases.
tests=(libcmocka-dev man-db python3-grpcio python3-protobuf
    chromium chromium-driver python3-selenium fonts-liberation
    python3-pytest python3-pytest-forked python3-pytest-timeout python3-pytest-xdist
    mypy flake8 python3-pip python3-setuptools python3-wheel
    libgrpc++-dev libprotobuf-dev protobuf-compiler-grpc
    golang-go protoc-gen-go protoc-gen-go-grpc golang-google-grpc-dev golang-google-protobuf-dev
    clang clang-tidy clang-format libclang-rt-dev procps
    e2fsprogs xfsprogs mount util-linux nftables iproute2 strace binutils openssl)
# A Node.js from another source is good enough, and its package may conflict with Debian's npm.
command -v node >/dev/null || tests+=(nodejs)
command -v npm >/dev/null || tests+=(npm)
packages=(debhelper)
image=(mmdebstrap buildah)
package_tests=(lintian systemd-container podman runc python3-yaml)

wanted=("${build[@]}")
list_only=0
unpacked=()
for arg in "$@"; do
    case $arg in
    --packages) wanted+=("${packages[@]}") ;;
    --image) wanted+=("${image[@]}") ;;
    --tests)
        wanted+=("${tests[@]}" "${packages[@]}" "${image[@]}" "${package_tests[@]}")
        unpacked=(nginx haproxy)
        ;;
    --list) list_only=1 ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
    esac
done
if [ "$list_only" = 1 ]; then
    printf '%s\n' "${wanted[@]}"
    exit 0
fi

if ! command -v dpkg-query >/dev/null || ! command -v apt-get >/dev/null; then
    echo "packages.sh: this needs Debian's dpkg and apt-get; elsewhere install the equivalents of:" >&2
    printf '  %s\n' "${wanted[@]}" >&2
    exit 1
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
    [ "${#unpacked[@]}" = 0 ] ||
        python3 -B "$(dirname "$0")/../tests/lib/debian_programs.py" "${unpacked[@]}" ||
        echo "packages.sh: the tests that need ${unpacked[*]} will be skipped" >&2
}

mapfile -t need < <(missing "${wanted[@]}")
if [ "${#need[@]}" = 0 ]; then
    unpack
    exit 0
fi

as_root=()
if [ "$(id -u)" != 0 ]; then
    if ! command -v sudo >/dev/null; then
        echo "packages.sh: missing: ${need[*]}" >&2
        echo "packages.sh: run it as root, or install sudo" >&2
        exit 1
    fi
    as_root=(sudo)
    # Without a terminal, nobody can type a password, so sudo must fail instead of asking.
    [ -t 0 ] || as_root=(sudo -n)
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
    exit 1
fi

mapfile -t still < <(missing "${need[@]}")
if [ "${#still[@]}" != 0 ]; then
    echo "packages.sh: still missing after the installation: ${still[*]}" >&2
    exit 1
fi
unpack
