{{- /* Refuses the mistakes that values.schema.json cannot find, or cannot explain. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) }}
  {{- fail (printf "the release %q cannot name pods: use a letter, then up to 51 letters, digits or '-'" .Release.Name) }}
{{- end }}

{{- $values := dict "cluster" "members" "join" "members" "access" "access"
    "tls_ca" "tls.secret" "tls_cert" "tls.secret" "tls_key" "tls.secret"
    "kafka_listen" "kafka.enabled" "kafka_advertise" "kafka.outside.address"
    "archive" "archive.location" "archive_credentials" "archive.secret"
    "local_bytes" "archive.localBytes" }}
{{- range $name, $_ := .Values.settings }}
  {{- if hasKey $values $name }}
    {{- fail (printf "settings.%s belongs to the chart: use the value %s" $name (get $values $name)) }}
  {{- else if has $name (list "insecure" "trial") }}
    {{- fail (printf "settings.%s is unsafe in production: remove it, or try replog in one container" $name) }}
  {{- else if has $name (list "id" "listen" "advertise" "http" "dir" "config") }}
    {{- fail (printf "settings.%s belongs to the chart: remove it" $name) }}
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
