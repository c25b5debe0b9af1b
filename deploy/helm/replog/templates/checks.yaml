{{- /* Refuses the mistakes that values.schema.json cannot find, or cannot explain. */}}
{{- $name := include "replog.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
  {{- fail (printf "%q cannot name pods: use a letter, then up to 51 letters, digits or '-', for the release or for fullnameOverride" $name) }}
{{- end }}
{{- /* All charts of a release share this map. */}}
{{- if hasKey .Release (print "replog/" $name) }}
  {{- fail (printf "two dependencies have the name %q: set nameOverride for the new one" $name) }}
{{- end }}
{{- $_ := set .Release (print "replog/" $name) true }}

{{- $sizes := dict "storage.size" .Values.storage.size }}
{{- range $kind, $amounts := .Values.resources }}
  {{- if hasKey ($amounts | default dict) "memory" }}
    {{- $_ := set $sizes (printf "resources.%s.memory" $kind) $amounts.memory }}
  {{- end }}
{{- end }}
{{- range $key, $size := $sizes }}
  {{- $text := toString $size }}
  {{- $number := regexFind `^\+?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?` $text }}
  {{- $unit := trimPrefix $number $text }}
  {{- $least := regexMatch "^[MGTPE]i?$" $unit | ternary 0.001 (get (dict "" 1e6 "k" 1e3 "Ki" 1e3) $unit) }}
  {{- if or (not $least) (lt (float64 $number) (float64 $least)) }}
    {{- fail (printf "%s is %s: write a size of Kubernetes from 1M on, such as 512Mi or 20Gi" $key $text) }}
  {{- end }}
{{- end }}

{{- range $key := list "app.kubernetes.io/name" "apps.kubernetes.io/pod-index" }}
  {{- if hasKey ($.Values.podLabels | default dict) $key }}
    {{- fail (printf "podLabels has %s, which identifies the members: remove it" $key) }}
  {{- end }}
{{- end }}

{{- if gt (list .Values.racks .Values.rackFromNode (get (.Values.settings | default dict) "rack") | compact | len) 1 }}
  {{- fail "racks, rackFromNode and settings.rack exclude each other: keep one" }}
{{- end }}

{{- $values := dict "cluster" "members" "join" "region.join" "access" "access"
    "tls_ca" "tls.secret" "tls_cert" "tls.secret" "tls_key" "tls.secret"
    "kafka_listen" "kafka.enabled" "kafka_advertise" "kafka.outside.address"
    "archive" "archive.location" "archive_credentials" "archive.secret"
    "local_bytes" "archive.localBytes" }}
{{- range $key, $_ := .Values.settings }}
  {{- if hasKey $values $key }}
    {{- fail (printf "settings.%s belongs to the chart: use the value %s" $key (get $values $key)) }}
  {{- else if has $key (list "insecure" "trial") }}
    {{- fail (printf "settings.%s is unsafe in production: remove it, or try replog in one container" $key) }}
  {{- else if has $key (list "id" "listen" "advertise" "http" "dir" "config") }}
    {{- fail (printf "settings.%s belongs to the chart: remove it" $key) }}
  {{- end }}
{{- end }}

{{- $spreads := get (.Values.settings | default dict) "kafka_spread_reads" | toString }}
{{- if and (has $spreads (list "true" "on")) (not .Values.kafka.enabled) }}
  {{- fail "settings.kafka_spread_reads needs the Kafka port: set kafka.enabled to true" }}
{{- end }}

{{- if and .Values.archive.secret (not .Values.archive.location) }}
  {{- fail "archive.secret has no effect without an archive: set archive.location" }}
{{- end }}

{{- if and .Values.kafka.outside.address (not .Values.kafka.enabled) }}
  {{- fail "kafka.outside.address needs the Kafka port: set kafka.enabled to true" }}
{{- end }}

{{- $region := include "replog.region" . | fromJson }}
{{- range $key, $service := dict "kafka.outside" .Values.kafka.outside "region" $region }}
  {{- with $service.address }}
    {{- $form := `^([-.a-zA-Z0-9]+|\[[0-9a-fA-F:]+\]):[1-9][0-9]{0,4}$` }}
    {{- if not (and (contains "{member}" .) (regexMatch $form (replace "{member}" "1" .))) }}
      {{- $example := eq $key "region" | ternary "replog-{member}.example.com:7400" "kafka-{member}.example.com:9094" }}
      {{- fail (printf "%s.address is %q: write HOST:PORT with {member}, such as %s" $key . $example) }}
    {{- end }}
    {{- $port := splitList ":" . | last }}
    {{- if gt (replace "{member}" (last $region.numbers) $port | atoi) 65535 }}
      {{- fail (printf "%s.address has the port %s, limit 65535: choose a lower one" $key $port) }}
    {{- end }}
    {{- if and (eq $service.type "NodePort") (not (contains "{member}" $port)) }}
      {{- fail (printf "%s.address needs a node port for each member: write one like 3009{member}" $key) }}
    {{- end }}
  {{- end }}
  {{- if and $service.sourceRanges (ne $service.type "LoadBalancer") }}
    {{- fail (printf "%s.sourceRanges restricts only the type LoadBalancer: use a firewall" $key) }}
  {{- end }}
{{- end }}

{{- $first := first $region.numbers }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $start := dig "spec" "ordinals" "start" $first . | toString }}
  {{- if ne $start $first }}
    {{- fail (printf "region.firstMember is %s, which would replace the members by empty ones: keep %s" $first $start) }}
  {{- end }}
{{- end }}
{{- if and (ne $first "1") (not $region.join) }}
  {{- fail "region.firstMember is for pods that join a cluster: set region.join" }}
{{- end }}
{{- range $region.join }}
  {{- $number := splitList "=" . | first }}
  {{- if has $number $region.numbers }}
    {{- fail (printf "member %s is in region.join and in this release: give the standbys a higher region.firstMember" $number) }}
  {{- else if not $region.address }}
    {{- fail "the members of region.join cannot reach these pods: set region.address" }}
  {{- end }}
{{- end }}
{{- if $region.address }}
  {{- if and .Values.kafka.enabled (not .Values.kafka.outside.address) }}
    {{- fail "Kafka's clients could not follow a switch of the regions: set kafka.outside.address" }}
  {{- end }}
  {{- if contains "listen" (get (.Values.settings | default dict) "plaintext_logins") }}
    {{- fail "settings.plaintext_logins would send passwords between the regions without TLS: remove it" }}
  {{- end }}
{{- end }}
