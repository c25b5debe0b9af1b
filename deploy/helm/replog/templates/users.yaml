{{- /* The image has no shell, so each command is a container. They run in their order. */}}
{{- define "replog.usersPod" -}}
{{- $name := include "replog.name" . }}
{{- $members := list }}
{{- range (include "replog.region" . | fromJson).numbers }}
  {{- $members = append $members (printf "%s-%s.%s.$(NAMESPACE).svc:7400" $name . $name) }}
{{- end }}
{{- $options := list (print "--endpoints=" (join "," $members)) "--timeout=60000"
    "--tls-ca=/etc/replog/tls/ca.crt" "--tls-cert=/etc/replog/tls/tls.crt"
    "--tls-key=/etc/replog/tls/tls.key" }}
{{- $entries := list }}
{{- $commands := list }}
{{- range $user, $values := .Values.users }}
  {{- $commands = append $commands
      (list "user" "set" $user (print "--password-file=/etc/replog/users/" $user)) }}
  {{- $entries = append $entries $user }}
  {{- range $values.acls }}
    {{- $entries = append $entries (print $user " " .) }}
  {{- end }}
{{- end }}
{{- $commands = append $commands
    (concat (list "quota" "apply" "--yes" "--") (.Values.quotas | default list)) }}
{{- $commands = prepend $commands (concat (list "acl" "apply" "--yes") $entries) -}}
metadata:
  labels:
    app.kubernetes.io/name: {{ $name }}-users
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations: {{ .Values.podAnnotations | default dict | toJson }}
spec:
  {{- include "replog.podSettings" . | trim | nindent 2 }}
  restartPolicy: OnFailure
  securityContext: {{- include "replog.podSecurityContext" . | nindent 4 }}
  {{- with get (.Values.affinity | default dict) "nodeAffinity" }}
  affinity: {{ dict "nodeAffinity" . | toJson }}
  {{- end }}
  {{- range $i, $command := $commands }}
  {{- if eq (add1 $i) (len $commands) }}
  containers:
  {{- else if eq $i 0 }}
  initContainers:
  {{- end }}
    - name: {{ first $command }}-{{ add1 $i }}
      image: {{ include "replog.image" $ }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      command: [/usr/bin/replog]
      args: {{ concat $options $command | toJson }}
      env:
        - name: NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
      resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
      securityContext: {{- include "replog.securityContext" $ | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
        - {name: tls, mountPath: /etc/replog/tls, readOnly: true}
        - {name: users, mountPath: /etc/replog/users, readOnly: true}
  {{- end }}
  volumes:
    - name: tls
      secret:
        secretName: {{ include "replog.tlsSecret" . | toYaml }}
        defaultMode: 0440
    - name: users
      projected:
        defaultMode: 0440
        sources: {{- if not .Values.users }} []{{ end }}
          {{- range $user, $values := .Values.users }}
          - secret:
              name: {{ quote $values.secret }}
              items: [{key: {{ $values.key | default "password" | quote }}, path: {{ quote $user }}}]
          {{- end }}
{{- end }}

{{- if (include "replog.region" . | fromJson).setsUsers }}
{{- $name := include "replog.name" . }}
{{- $pod := include "replog.usersPod" . -}}
# Sets the users and quotas, and deletes removed ones, also the last one. It is no hook, because
# Helm would wait for it before anybody can run `init`.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot change, and runs once. So each upgrade replaces it.
  name: {{ trunc 48 $name }}-users-{{ print $pod .Release.Revision | sha256sum | trunc 8 }}
  labels:
    {{ include "replog.label" . }}
spec:
  # It fails until `init`.
  backoffLimit: 1000
  template: {{- $pod | nindent 4 }}
{{- end }}
