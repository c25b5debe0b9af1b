#!/usr/bin/env bash
# Runs the two commands of the README in a new, minimal Debian, on a copy of this tree. Needs root.
# usage: tests/fresh_debian.sh 12|13 [COMMAND]
#   COMMAND  for bash, instead of "deploy/quickstart.sh && tests/run.sh"
# The system has the network of this machine. It stays in /var/tmp if the command fails.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "fresh_debian.sh: $2" >&2; exit "$1"; }

case ${1:-} in
12) release=bookworm ;;
13) release=trixie ;;
-h | --help) sed -n '2,5s/^# \{0,1\}//p' "tests/${0##*/}"; exit 0 ;;
*) fail 2 "name the release: 12 or 13 (see --help)" ;;
esac
[ "$EUID" = 0 ] || fail 1 "it needs root: run it with sudo"
command -v mmdebstrap >/dev/null || fail 1 "mmdebstrap is missing: run deploy/packages.sh --image"

# No mount and no process outlives a command.
isolated=(unshare --mount --pid --kill-child --mount-proc)
work=$(mktemp -d "/var/tmp/replog-$release.XXXXXX")
system=$work/root
trap 'rm -rf --one-file-system "$work"' EXIT
umask 022

mapfile -t options < <(apt-config dump Acquire | sed -nE '/::(Proxy|Check-)/s/^/--aptopt=/p')
"${isolated[@]}" mmdebstrap --variant=apt --dpkgopt=force-unsafe-io \
    --aptopt='Acquire::Retries "3"' "${options[@]}" "$release" "$system" </dev/null
cp /etc/hosts "$system/etc"
mkdir "$system/srv/replog"
tar -c --anchored --exclude=./.git --exclude=./build --exclude='./build-*' \
    --no-anchored --exclude=node_modules . | tar -x --no-same-owner -C "$system/srv/replog"

# apt and npm use the proxies of this machine, and npm trusts the same authorities.
mapfile -t variables < <(env | grep -iE '^([a-z]+_proxy|npm_config_registry)=')
authorities=${NODE_EXTRA_CA_CERTS:-/etc/ssl/certs/ca-certificates.crt}
if [ -f "$authorities" ]; then
    cp "$authorities" "$system/etc/host-authorities.crt"
    variables+=(NODE_EXTRA_CA_CERTS=/etc/host-authorities.crt)
fi

# Without the move, tests could not create and enter namespaces. The shell reaps orphans.
# shellcheck disable=SC2016 # the inner shell expands the arguments
enter='mount --bind "$0" "$0"
    cd "$0"
    for name in dev proc sys; do mount --rbind "/$name" "$name"; done
    mount --move . /
    chroot . env -C /srv/replog bash -c "$1" || exit'
if ! env -i HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin "${variables[@]}" \
    "${isolated[@]}" bash -ec "$enter" "$system" "${2:-deploy/quickstart.sh && tests/run.sh}"; then
    trap - EXIT
    fail 1 "the command has failed in Debian $1; its files are in $system"
fi
