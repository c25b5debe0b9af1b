# The members. docs/operate/kubernetes.md creates their secret, and then the cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    {{ include "replog.label" . }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.members }}
  # Pod replog-N is member N.
  ordinals:
    start: 1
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
      annotations:
        {{- $sum := dict "checksum/settings" (include "replog.settings" . | sha256sum) }}
        {{- merge $sum (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- range $name := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" }}
      {{- with get $.Values $name }}
      {{ $name }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- if .Values.oneMemberPerNode }}
      # Two members on one node would fail together. Remove this for a trial on a single node.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{ include "replog.label" . }}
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
          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --config=/etc/replog/settings/replogd.conf
            - --id=$(MEMBER)
            {{- $host := printf "%s-$(MEMBER).%s.$(NAMESPACE).svc" .Release.Name .Release.Name }}
            - --advertise={{ $host }}:7400
            {{- with .Values.kafka.outside.address }}
            # Not in the shared settings, which an older pod reads when it restarts in a rollout.
            - --kafka-listen=[::]:9092,outside=[::]:9094
            - --kafka-advertise={{ $host }}:9092,outside={{ replace "{member}" "$(MEMBER)" . }}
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
            # For `kubectl exec POD -- replog ...`.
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
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
          # Without subPath, which would hide renewed certificates.
          volumeMounts:
            - {name: data, mountPath: /var/lib/replog}
            - {name: settings, mountPath: /etc/replog/settings, readOnly: true}
            - {name: tls, mountPath: /etc/replog/tls, readOnly: true}
            - {name: s3, mountPath: /etc/replog/s3, readOnly: true}
      volumes:
        - name: settings
          configMap:
            name: {{ .Release.Name }}
        - name: tls
          secret:
            secretName: {{ include "replog.tlsSecret" . | toYaml }}
            defaultMode: 0440
        - name: s3
          secret:
            secretName: {{ .Values.archive.secret | default (printf "%s-s3" .Release.Name) | toYaml }}
            defaultMode: 0440
            optional: {{ not .Values.archive.secret }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
