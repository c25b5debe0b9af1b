{{- $name := include "replog.name" . -}}
{{- $region := include "replog.region" . | fromJson -}}
# The members. docs/operate/kubernetes.md creates their secret, and then the cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{ include "replog.label" . }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.members }}
  # Pod replog-N is member N.
  ordinals:
    start: {{ first $region.numbers }}
  # The first pod cannot become ready without a second one.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      {{ include "replog.label" . }}
  template:
    metadata:
      labels:
        {{ include "replog.label" . }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        {{- $settings := print (include "replog.settings" .) (.Values.racks | default list | join "\n") }}
        {{- $sum := dict "checksum/settings" (sha256sum $settings) }}
        {{- merge $sum (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- include "replog.podSettings" . | trim | nindent 6 }}
      terminationGracePeriodSeconds: 30
      # On OpenShift, remove runAsUser, runAsGroup and fsGroup.
      securityContext: {{- include "replog.podSecurityContext" . | nindent 8 }}
      {{- with include "replog.affinity" . }}
      # Two members on one node would fail together. Remove this for a trial on a single node.
      affinity: {{- nindent 8 . }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{ include "replog.label" . }}
      containers:
        - name: replogd
          image: {{ include "replog.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --config=/etc/replog/settings/replogd{{ if .Values.racks }}-$(MEMBER){{ end }}.conf
            - --id=$(MEMBER)
            {{- $host := printf "%s-$(MEMBER).%s.$(NAMESPACE).svc" $name $name }}
            - --advertise={{ $region.address | default (print $host ":7400") | replace "{member}" "$(MEMBER)" }}
            {{- with .Values.kafka.outside.address }}
            # Not in the shared settings, which an older pod reads when it restarts in a rollout.
            - --kafka-listen=[::]:9092,outside=[::]:9094
            {{- /* After a switch, clients of port 9092 must reach the other Kubernetes cluster. */}}
            {{- $outside := replace "{member}" "$(MEMBER)" . }}
            - --kafka-advertise={{ empty $region.address | ternary (print $host ":9092") $outside }},outside={{ $outside }}
            {{- end }}
            {{- if .Values.rackFromNode }}
            - --rack=$(ZONE)
            {{- end }}
          env:
            - name: MEMBER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- if .Values.rackFromNode }}
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            # For `kubectl exec POD -- replog ...`. The certificate may not name localhost.
            {{- $given := list }}
            {{- range .Values.env }}{{ $given = append $given .name }}{{ end }}
            {{- if not (has "REPLOG_ENDPOINTS" $given) }}
            - {name: REPLOG_ENDPOINTS, value: "{{ $host }}:7400"}
            {{- end }}
            - {name: REPLOG_TLS_CA, value: /etc/replog/tls/ca.crt}
            - {name: REPLOG_TLS_CERT, value: /etc/replog/tls/tls.crt}
            - {name: REPLOG_TLS_KEY, value: /etc/replog/tls/tls.key}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: replog, containerPort: 7400}
            - {name: kafka, containerPort: 9092}
            - {name: https, containerPort: 7450}
            {{- if .Values.kafka.outside.address }}
            - {name: outside, containerPort: 9094}
            {{- end }}
          # /live answers before the log is opened, so a slow start needs no startup probe.
          livenessProbe:
            httpGet: {path: /live, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "replog.securityContext" . | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          # Without subPath, which would hide renewed certificates.
          volumeMounts:
            - {name: data, mountPath: /var/lib/replog}
            {{- if .Values.storage.storeSize }}
            - {name: store, mountPath: /var/lib/replog-store}
            {{- end }}
            - {name: settings, mountPath: /etc/replog/settings, readOnly: true}
            - {name: tls, mountPath: /etc/replog/tls, readOnly: true}
            - {name: s3, mountPath: /etc/replog/s3, readOnly: true}
      volumes:
        - name: settings
          configMap:
            name: {{ $name }}
        - name: tls
          secret:
            secretName: {{ include "replog.tlsSecret" . | toYaml }}
            defaultMode: 0440
        - name: s3
          secret:
            secretName: {{ .Values.archive.secret | default (printf "%s-s3" $name) | toYaml }}
            defaultMode: 0440
            optional: {{ not .Values.archive.secret }}
  volumeClaimTemplates:
    {{- range $claim, $size := dict "data" .Values.storage.size "store" .Values.storage.storeSize }}
    {{- if $size }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: {{ $claim }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "replog.storageClass" $ }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ kindIs "string" $size | ternary $size (toJson $size) }}
    {{- end }}
    {{- end }}
