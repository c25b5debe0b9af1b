#!/usr/bin/env bash
# Builds the Debian packages replog, replog-import, libreplog1 and libreplog-dev, for the release
# and the processor of this machine.
# usage: deploy/package.sh [--out DIR] [--version VERSION] [--no-install]
#   --out DIR          where the packages replace earlier ones (default: build-packages)
#   --version VERSION  default: that of the project; before its release with the time of the commit
#   --no-install       do not install the packages that the build needs
# The variables DEBFULLNAME and DEBEMAIL name the maintainer. Debug symbols go to DIR/debug.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

fail() { echo "package.sh: $2" >&2; exit "$1"; }

out=$root/build-packages version='' install=1
while [ $# -gt 0 ]; do
    case $1 in
    --out | --version)
        [ -n "${2:-}" ] || fail 2 "$1 needs a value (see --help)"
        printf -v "${1#--}" %s "$2"
        shift ;;
    --no-install) install=0 ;;
    -h | --help) sed -n '2,8s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) fail 2 "unknown option $1 (see --help)" ;;
    esac
    shift
done

commit_s=$([ -e "$root/.git" ] && git -C "$root" log -1 --format=%ct 2>/dev/null || true)
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-${commit_s:-$(stat -c %Y "$root/CHANGELOG.md")}}
if [ -z "$version" ]; then
    version=$(sed -n 's/^project(replog VERSION \([0-9.]*\).*/\1/p' "$root/CMakeLists.txt")
    if grep -q '^## .* (unreleased)$' "$root/CHANGELOG.md"; then # "~" sorts before the release
        version+=$(date -u -d "@$SOURCE_DATE_EPOCH" +~%Y%m%d.%H%M%S)
    fi
fi
[[ $version =~ ^[0-9][0-9A-Za-z.+~]*$ ]] ||
    fail 2 "'$version' is not a version: begin with a digit, and use letters, digits and . + ~"
maintainer="${DEBFULLNAME:-The replog authors} <${DEBEMAIL:-maintainers@replog.example.org}>"

[ "$install" = 0 ] || bash "$root/deploy/packages.sh" --packages
mkdir -p "$out/debug"

# Debian's tools write into the source and its parent directory, so they get a copy.
work=$(mktemp -d /var/tmp/replog-package.XXXXXX)
trap 'rm -rf "$work"' EXIT
umask 022
mkdir "$work/replog"
(cd "$root" && tar -c --exclude=node_modules --exclude=__pycache__ -- \
    CMakeLists.txt ./*.md client cmake deploy docs include proto server src tests) |
    tar -x --no-same-owner -C "$work/replog"
debian=$work/replog/debian
cp -r "$root/deploy/debian" "$debian"
control=$(<"$debian/control")
control=${control/@MAINTAINER@/"$maintainer"}
echo "${control/@BUILD_DEPENDS@/$(bash "$root/deploy/packages.sh" --list | paste -sd,)}" \
    >"$debian/control"
cat >"$debian/changelog" <<END
replog ($version) unstable; urgency=medium

  * CHANGELOG.md in the package replog lists the changes.

 -- $maintainer  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END

echo "package.sh: building version $version; the log is $out/build.log"
# Another compiler on the PATH would link a libstdc++ that no package of Debian provides.
if ! (cd "$work/replog" && PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    dpkg-buildpackage --build=binary --no-sign) >"$out/build.log" 2>&1; then
    tail -n 30 "$out/build.log" >&2
    fail 1 "the build failed"
fi
rm -f "$out"/{replog,replog-import,libreplog1,libreplog-dev}_*.deb \
    "$out"/debug/{replog,replog-import,libreplog1}-dbgsym_*.deb
find "$work" -maxdepth 1 -name '*-dbgsym_*' -exec mv -t "$out/debug" {} +
mv "$work"/*.deb "$out"
ls "$out"/*_"$version"_*.deb
