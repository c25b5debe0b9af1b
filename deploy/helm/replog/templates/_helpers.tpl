{{/* Names all objects, and so the claims. The default is the release, unless that is the name of a
parent chart's objects: by Helm's convention, if it contains the name of that chart. A release whose
members have its name already keeps it. */}}
{{- define "replog.name" -}}
{{- $suffix := .Values.nameOverride }}
{{- range splitList "/charts/" .Template.BasePath | initial }}
  {{- if and (not $suffix) (ne . "replog") (contains . $.Release.Name) }}
    {{- $existing := lookup "v1" "ConfigMap" $.Release.Namespace $.Release.Name }}
    {{- if not (dig "data" "replogd.conf" "" $existing) }}
      {{- $suffix = lower $.Chart.Name | replace "_" "-" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- .Values.fullnameOverride | default (list .Release.Name $suffix | compact | join "-") }}
{{- end }}

{{/* Also the selector, which cannot change in an existing StatefulSet. */}}
{{- define "replog.label" -}}
app.kubernetes.io/name: {{ include "replog.name" . }}
{{- end }}

{{- define "replog.tlsSecret" -}}
{{ .Values.tls.secret | default (printf "%s-tls" (include "replog.name" .)) }}
{{- end }}

{{/* The value `region` with its defaults, which `helm upgrade --reuse-values` may lack, and with
`numbers`: those of this release's members. */}}
{{- define "replog.region" -}}
{{- $region := .Values.region | default dict | deepCopy }}
{{- $first := $region.firstMember | default 1 | int }}
{{- $_ := set $region "numbers" (seq $first (add $first .Values.members -1 | int) | splitList " ") }}
{{- $_ = set $region "type" ($region.type | default "LoadBalancer") }}
{{- $_ = set $region "setsUsers" (dig "setsUsers" (eq $first 1) $region) }}
{{- toJson $region }}
{{- end }}

{{/* The settings whose change restarts the pods. None may depend on the number of members. */}}
{{- define "replog.settings" -}}
listen = [::]:7400
http = [::]:7450
dir = /var/lib/replog/data
{{- if .Values.storage.storeSize }}
store_dir = /var/lib/replog-store/store
{{- end }}
tls_ca = /etc/replog/tls/ca.crt
tls_cert = /etc/replog/tls/tls.crt
tls_key = /etc/replog/tls/tls.key
access = /etc/replog/settings/access.conf
{{ if not .Values.kafka.enabled }}# {{ end }}kafka_listen = [::]:9092
{{- with .Values.archive }}
{{ if not .location }}# {{ end }}archive = {{ .location | default "s3://BUCKET/PREFIX" }}
{{ if not .secret }}# {{ end }}archive_credentials = /etc/replog/s3/credentials
{{ if not .location }}# {{ end }}local_bytes = {{ include "replog.value" .localBytes }}
{{- end }}
{{- range $name, $value := .Values.settings }}
{{ $name }} = {{ include "replog.value" $value }}
{{- end }}
{{- end }}

{{/* YAML reads "on" as true, Helm prints 1000000 as 1e+06, and replogd reads " #" as a comment. */}}
{{- define "replog.value" -}}
{{- if kindIs "bool" . }}{{ ternary "on" "off" . }}
{{- else if not (kindIs "string" .) }}{{ toJson . }}
{{- else if regexMatch "[#;=]" . }}"{{ . }}"
{{- else }}{{ . }}
{{- end }}
{{- end }}

{{/* A parent's registry replaces the one in image.repository. */}}
{{- define "replog.image" -}}
{{- $repository := .Values.image.repository }}
{{- with get (.Values.global | default dict) "imageRegistry" }}
  {{- $registry := printf "%s/" (trimSuffix "/" .) }}
  {{- if not (hasPrefix $registry $repository) }}
    {{- $repository = print $registry (regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $repository "") }}
  {{- end }}
{{- end }}
{{- $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* Quoted, or empty for the default class. A parent's class is only for a new StatefulSet, because
Kubernetes refuses a change. */}}
{{- define "replog.storageClass" -}}
{{- $global := .Values.global | default dict }}
{{- $inherited := $global.storageClass | default $global.defaultStorageClass }}
{{- if .Values.storage.className }}
  {{- quote .Values.storage.className }}
{{- else if and $inherited .Values.storage.inheritClass }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "replog.name" .) }}
    {{- $claim := (first .spec.volumeClaimTemplates).spec }}
    {{- if hasKey $claim "storageClassName" }}{{ quote $claim.storageClassName }}{{ end }}
  {{- else }}
    {{- eq $inherited "-" | ternary "" $inherited | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes two maps. Prints the first with the entries of the second, of which null removes one. */}}
{{- define "replog.overridden" -}}
{{- $result := first . }}
{{- range $key, $value := last . }}
  {{- $_ := set $result $key $value }}
  {{- if kindIs "invalid" $value }}{{ $_ = unset $result $key }}{{ end }}
{{- end }}
{{- toYaml $result }}
{{- end }}

{{/* The value is missing if it is null, or after `helm upgrade --reuse-values` from a chart without
it. Only OpenShift would then give the pod a group that can read its secrets. */}}
{{- define "replog.podSecurityContext" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch"
    "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $given := .Values.podSecurityContext | default dict }}
{{- if .Values.openShift }}
  {{- $given = omit $given "runAsUser" "runAsGroup" "fsGroup" }}
{{- else if not (or (hasKey .Values "podSecurityContext")
    (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
  {{- $given = dict "runAsUser" 7400 "runAsGroup" 7400 "fsGroup" 7400 }}
{{- end }}
{{- include "replog.overridden" (list $context $given) }}
{{- end }}

{{/* The value `affinity`, with the rule of oneMemberPerNode. */}}
{{- define "replog.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if .Values.oneMemberPerNode }}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $anti := $affinity.podAntiAffinity | default dict }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname"
      "labelSelector" (dict "matchLabels" (include "replog.label" . | fromYaml)) }}
  {{- $terms := prepend (get $anti $key | default list) $term }}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $key $terms) }}
{{- end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The entries that all pods share. */}}
{{- define "replog.podSettings" -}}
{{- range $key := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- $secrets := list }}
{{- range concat (.Values.image.pullSecrets | default list) (get (.Values.global | default dict) "imagePullSecrets" | default list) }}
{{- $secrets = append $secrets (kindIs "map" . | ternary . (dict "name" .)) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
automountServiceAccountToken: false
enableServiceLinks: false
{{- end }}

{{- define "replog.securityContext" -}}
{{- $context := dict "readOnlyRootFilesystem" true "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{- include "replog.overridden" (list $context .Values.securityContext) }}
{{- end }}
