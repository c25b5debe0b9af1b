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

{{- $values := dict "cluster" "members" "join" "members" "access" "access"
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

{{- with .Values.kafka.outside.address }}
  {{- if not $.Values.kafka.enabled }}
    {{- fail "kafka.outside.address needs the Kafka port: set kafka.enabled to true" }}
  {{- end }}
  {{- $form := `^([-.a-zA-Z0-9]+|\[[0-9a-fA-F:]+\]):[1-9][0-9]{0,4}$` }}
  {{- if not (and (contains "{member}" .) (regexMatch $form (replace "{member}" "1" .))) }}
    {{- fail (printf "kafka.outside.address is %q: write HOST:PORT with {member}, such as kafka-{member}.example.com:9094" .) }}
  {{- end }}
  {{- $port := splitList ":" . | last }}
  {{- if gt (replace "{member}" (toString $.Values.members) $port | atoi) 65535 }}
    {{- fail (printf "kafka.outside.address has the port %s, limit 65535: choose a lower one" $port) }}
  {{- end }}
  {{- if and (eq $.Values.kafka.outside.type "NodePort") (not (contains "{member}" $port)) }}
    {{- fail "kafka.outside.address needs a node port for each member: write one like 3009{member}" }}
  {{- end }}
{{- end }}
{{- if and .Values.kafka.outside.sourceRanges (ne .Values.kafka.outside.type "LoadBalancer") }}
  {{- fail "kafka.outside.sourceRanges restricts only the type LoadBalancer: use a firewall" }}
{{- end }}
