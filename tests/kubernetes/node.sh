#!/usr/bin/env bash
# Runs containerd and a kubelet, in the namespaces that kube_cluster.py creates for a node.
# usage: node.sh NUMBER
set -euo pipefail
[ ! -w /proc/sys/vm/swappiness ] || { echo "node.sh: run it within isolate.sh" >&2; exit 2; }
number=$1
hostname "node-$number"
for path in /run /var/lib; do mount -n -t tmpfs tmpfs "$path"; done
mkdir -p /run/cni "node-$number"
mount -n --bind "node-$number" /var/log

cat >/run/cni/pods.conflist <<EOF
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "isGateway": true, "ipam":
  {"type": "host-local", "subnet": "10.1.$number.0/24", "routes": [{"dst": "10.0.0.0/8"}]}}]}
EOF

# The cgroups are read-only, so pods get none. runc accepts that only with --rootless.
install /dev/stdin /run/runc-without-cgroups <<'EOF'
#!/bin/sh
exec runc --rootless=true "$@"
EOF

# The plugin aufs would run modprobe, and opt would write to /opt.
cat >/run/containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.snapshotter.v1.aufs", "io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/cni"}
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = {BinaryName = "/run/runc-without-cgroups"}
EOF

cat >/run/kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.0.0.9]
clusterDomain: cluster.local
resolvConf: ""
protectKernelDefaults: true
oomScoreAdj: $(</proc/self/oom_score_adj)
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
evictionHard: {memory.available: "0%"}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/volume-plugins
syncFrequency: 10s
EOF

containerd --config /run/containerd.toml &
until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done
ctr --connect-timeout 2m --namespace k8s.io images import images.tar
exec kubelet --config /run/kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.0.0.$number"
