#!/usr/bin/env bash
# Runs a command in new namespaces without a network. Of the host, it can write only DIR.
# usage: isolate.sh DIR COMMAND...
set -euo pipefail

read_only() { mount -n -o remount,bind,ro "$1"; }

# replace FILE TEXT: gives a file another content, within the namespace.
replace() {
    echo "$2" >"/run/${1##*/}"
    mount -n --bind "/run/${1##*/}" "$1"
}

inside() {
    local dir=$1 path type options cgroups setting
    shift
    mount -n --bind "$dir" "$dir"
    mount -n --bind /proc/sys /proc/sys
    mount -n --bind /proc/sys/net /proc/sys/net # each network namespace has its own
    # The old mounts would show the interfaces and the cgroups of the host.
    cgroups=$(findmnt -rn -R /sys -o TARGET,FSTYPE,FS-OPTIONS | grep '^/sys/fs/cgroup')
    umount -n --lazy /sys
    mount -n -t sysfs sysfs /sys
    while read -r path type options; do
        mkdir -p "$path"
        mount -n -t "$type" -o "rw${options#r[ow]}" "$type" "$path"
    done <<<"$cgroups"
    findmnt -ln -o TARGET | while read -r path; do
        case $path in "$dir" | /proc | /proc/sys/net) continue ;; esac
        if mountpoint -q "$path"; then read_only "$path"; fi
    done

    mount -n -t tmpfs tmpfs /run # also hides the sockets of the host's services
    mount -n --bind /dev/null /dev/kmsg
    # The kubelet would set these values for the whole machine, and does not start without them.
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        replace "/proc/sys/${setting%=*}" "${setting#*=}"
    done
    path=$(readlink -m /etc/resolv.conf) # may be a link into /run
    [ -e "$path" ] || install -D /dev/null "$path"
    replace "$path" ''
    replace /etc/hosts '127.0.0.1 localhost'
    cd "$dir"
    # Without sys_resource, no process can lower its OOM score at the cost of the host's processes.
    # This shell remains process 1, and reaps orphans. Its end kills all processes.
    setpriv --bounding-set -sys_module,-sys_resource,-sys_time,-sys_boot,-sys_rawio,-mac_admin "$@"
}

exec unshare --net --mount --pid --uts --ipc --cgroup --propagation private --mount-proc \
    --kill-child bash -euo pipefail -c "$(declare -f); inside \"\$@\"; exit" isolate "$@"
