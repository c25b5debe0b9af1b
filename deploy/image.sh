#!/usr/bin/env bash
# Builds the container image from the packages that deploy/package.sh has built, without a registry.
# usage: deploy/image.sh [--out DIR] [--tag NAME] [--sources FILE] [--no-install]
#   --out DIR       has the packages, and receives replog-image.tar (default: build-packages)
#   --tag NAME      name of the image in that archive (default: localhost/replog:latest)
#   --sources FILE  apt sources for the libraries (default: Debian's, for this machine's release)
#   --no-install    do not install the packages that the build needs
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

fail() { echo "image.sh: $2" >&2; exit "$1"; }

out=$root/build-packages tag=localhost/replog:latest sources='' install=1
while [ $# -gt 0 ]; do
    case $1 in
    --out | --tag | --sources)
        [ -n "${2:-}" ] || fail 2 "$1 needs a value (see --help)"
        printf -v "${1#--}" %s "$2"
        shift ;;
    --no-install) install=0 ;;
    -h | --help) sed -n '2,7s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) fail 2 "unknown option $1 (see --help)" ;;
    esac
    shift
done

packages=()
for name in replog replog-import; do
    found=("$out/$name"_*.deb)
    if [ ${#found[@]} != 1 ] || [ ! -f "${found[0]}" ]; then
        fail 1 "$out must contain exactly one ${name}_*.deb: run deploy/package.sh"
    fi
    packages+=("${found[0]}")
done
[ "$EUID" = 0 ] || fail 1 "the build needs root: run it with sudo"
[ "$install" = 0 ] || bash "$root/deploy/packages.sh" --image

work=$(mktemp -d /var/tmp/replog-image.XXXXXX)
tree=$work/context/root log=$out/image.log
buildah=(buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs)
trap '"${buildah[@]}" rmi --all --force >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
umask 022

logged() {
    "$@" >>"$log" 2>&1 </dev/null || { tail -n 30 "$log" >&2; fail 1 "the build failed"; }
}

# Unpacks the libraries that the packages depend on. Scanners for vulnerabilities find their
# versions in status.d.
unpack_libraries() {
    local libraries release deb
    libraries=$(for deb in "${packages[@]}"; do dpkg-deb --field "$deb" Depends; done |
        tr , '\n' | awk '$1 ~ /^z?lib/ {print $1}' | sort -u)
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # shellcheck disable=SC2016 # mmdebstrap sets $1
    logged timeout 900 mmdebstrap --variant=extract --include="${libraries//$'\n'/,}" \
        --aptopt='Acquire::Retries "3"' \
        --extract-hook='mkdir "$1/debs" && cp "$1"/var/cache/apt/archives/*.deb "$1/debs"' \
        "$release" "$work/libraries.tar" ${sources:+"$sources"}
    tar -xf "$work/libraries.tar" --no-same-owner -C "$work" ./debs
    mkdir -p "$tree/var/lib/dpkg/status.d"
    (cd "$work/debs" && logged apt-get -o Acquire::Retries=3 download ca-certificates)
    for deb in "$work"/debs/*.deb "${packages[@]}"; do
        dpkg-deb --extract "$deb" "$tree"
        dpkg-deb --field "$deb" >"$tree/var/lib/dpkg/status.d/$(dpkg-deb --field "$deb" Package)"
    done
}

# Keeps programs, libraries and licences, and adds the files that the C library and libcurl read.
finish_tree() {
    local name
    mkdir -p "$tree/etc/ssl/certs"
    awk 1 "$tree"/usr/share/ca-certificates/mozilla/*.crt >"$tree/etc/ssl/certs/ca-certificates.crt"
    rm "$tree/usr/sbin/update-ca-certificates"
    find "$tree/usr/share" ! -type d ! -name copyright ! -path "$tree/usr/share/doc/*" -delete
    find "$tree/usr/share/doc" -mindepth 2 ! -type d ! -name copyright -delete
    # Text files may be in UTF-16, and Java's properties are Latin-1.
    find "$tree"/usr/lib/*/gconv ! -type d ! -name gconv-modules ! -name UTF-16.so \
        ! -name ISO8859-1.so -delete
    rm -rf "$tree"/{,usr/}lib/{systemd,sysusers.d} "$tree/etc/replog"
    find "$tree" -type d -empty -delete
    cp -r /usr/share/common-licenses "$tree/usr/share"
    for name in lib lib64; do # from Debian 13 on, packages have files in /usr only
        [ -e "$tree/$name" ] || [ ! -e "$tree/usr/$name" ] || ln -s "usr/$name" "$tree/$name"
    done
    mkdir -p "$tree/etc/replog" "$work/context/state/replog"
    install -m 644 "$root/deploy/image/trial.conf" "$tree/etc/replog"
    cp -L /etc/os-release /etc/debian_version "$tree/etc"
    echo 'hosts: files dns' >"$tree/etc/nsswitch.conf"
    echo 'replog:x:7400:7400::/var/lib/replog:/nonexistent' >"$tree/etc/passwd"
    echo 'replog:x:7400:' >"$tree/etc/group"
}

echo "image.sh: building $tag; the log is $log"
: >"$log"
unpack_libraries
finish_tree
# The format of OCI has no health check.
logged "${buildah[@]}" bud --isolation chroot --format docker --tag "$tag" \
    --label "org.opencontainers.image.version=$(dpkg-deb --field "${packages[0]}" Version)" \
    --file "$root/deploy/image/Containerfile" "$work/context"
logged "${buildah[@]}" push "$tag" "docker-archive:$work/image.tar:$tag"
mv "$work/image.tar" "$out/replog-image.tar"
echo "$out/replog-image.tar"
