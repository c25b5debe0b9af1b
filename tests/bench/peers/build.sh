#!/usr/bin/env bash
# Compiles load generators against the distribution's packages, and the programs limits, floor and
# store. If one does not compile, the reason is written to STATE/NAME.why. The exit status is 1 only
# if it was one of the last three.
# usage: tests/bench/peers/build.sh STATE NAME...   (the programs go to STATE)
set -u -o pipefail
state=$(cd "${1:?}" && pwd) || exit 1
shift
cd "$(dirname "$0")/../../.." || exit 1
peers=tests/bench/peers
flags=(-O2 -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wconversion -Wshadow
    -I. -Isrc -Iinclude "-I$peers")

compile() { # NAME ARGUMENT...
    local name=$1
    shift
    timeout 120 cc "${flags[@]}" "$peers/$name.c" "$@" -o "$state/$name"
}

compile_go() { # PROGRAM SOURCE...
    local name=$1 file copies=() path=go.etcd.io/etcd/clientv3
    shift
    # The client package of etcd 3.5 has another path than that of 3.4.
    [ -d "/usr/share/gocode/src/$path" ] || path=go.etcd.io/etcd/client/v3
    for file in "$@"; do
        sed "s|go.etcd.io/etcd/clientv3|$path|" "$peers/$file" >"$state/$file" || return 1
        copies+=("$state/$file")
    done
    GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE="$state/go-cache" \
        timeout 400 go build -o "$state/$name" "${copies[@]}"
}

build() {
    case $1 in
    nats)
        compile nats -lnats && compile nats_workers -lnats -lpthread &&
            compile_go crowd_nats crowd.go crowd_nats.go ;;
    redis) compile redis -lhiredis ;;
    libraft) compile libraft -lraft -luv ;;
    zookeeper) compile zookeeper -lzookeeper_mt -lpthread ;;
    rocksdb) compile rocksdb -lrocksdb -lpthread ;;
    sqlite) compile sqlite -lsqlite3 -lpthread ;;
    etcd) compile_go etcd etcd.go && compile_go crowd_etcd crowd.go crowd_etcd.go ;;
    limits) compile limits -lxxhash -lpthread ;;
    floor) compile floor ;;
    store) compile store src/store/*rocksdb*.c src/{disk,base}/*.c -lrocksdb -lxxhash -lpthread ;;
    esac
}

bad=0
for name in "$@"; do
    [ ! -e "$state/$name.why" ] || continue
    if ! build "$name" >"$state/$name.log" 2>&1; then
        tail -n 20 "$state/$name.log" >&2
        why=$(grep -m 1 -E 'error:|undefined reference|cannot' "$state/$name.log")
        echo "its load generator does not build: ${why:-$(tail -n 1 "$state/$name.log")}" \
            >"$state/$name.why"
        case $name in limits | floor | store) bad=1 ;; esac
    fi
done
exit $bad
