# Rendered by deploy/helm/render.sh.
# The members. docs/operate/kubernetes.md creates their secret, and then the cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: replog
  labels:
    app.kubernetes.io/name: replog
spec:
  serviceName: replog
  replicas: 3
  # Pod replog-N is member N.
  ordinals:
    start: 1
  # The first pod cannot become ready without a second one.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: replog
  template:
    metadata:
      labels:
        app.kubernetes.io/name: replog
      annotations:
        checksum/settings: c5342e070a1dbf903083281e2a0f639182b38c49ee0a2dbbc6ee04eecdd779fa
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      # On OpenShift, remove runAsUser, runAsGroup and fsGroup.
      securityContext:
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 7400
        runAsNonRoot: true
        runAsUser: 7400
        seccompProfile:
          type: RuntimeDefault
      # Two members on one node would fail together. Remove this for a trial on a single node.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: replog
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: replog
      containers:
        - name: replogd
          image: localhost/replog:latest
          imagePullPolicy: IfNotPresent
          args:
            - --config=/etc/replog/settings/replogd.conf
            - --id=$(MEMBER)
            - --advertise=replog-$(MEMBER).replog.$(NAMESPACE).svc:7400
          env:
            - name: MEMBER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # For `kubectl exec POD -- replog ...`. The certificate may not name localhost.
            - {name: REPLOG_ENDPOINTS, value: "replog-$(MEMBER).replog.$(NAMESPACE).svc:7400"}
            - {name: REPLOG_TLS_CA, value: /etc/replog/tls/ca.crt}
            - {name: REPLOG_TLS_CERT, value: /etc/replog/tls/tls.crt}
            - {name: REPLOG_TLS_KEY, value: /etc/replog/tls/tls.key}
          ports:
            - {name: replog, containerPort: 7400}
            - {name: kafka, containerPort: 9092}
            - {name: https, containerPort: 7450}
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
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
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
            name: replog
        - name: tls
          secret:
            secretName: replog-tls
            defaultMode: 0440
        - name: s3
          secret:
            secretName: replog-s3
            defaultMode: 0440
            optional: true
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
