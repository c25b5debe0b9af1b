# Rendered by deploy/helm/render.sh.
# The settings that all members share. `replogd --help` lists further ones.
apiVersion: v1
kind: ConfigMap
metadata:
  name: replog
  labels:
    app.kubernetes.io/name: replog
data:
  replogd.conf: |
    [replogd]
    cluster = 1=replog-1.replog:7400, 2=replog-2.replog:7400, 3=replog-3.replog:7400
    listen = [::]:7400
    http = [::]:7450
    dir = /var/lib/replog/data
    tls_ca = /etc/replog/tls/ca.crt
    tls_cert = /etc/replog/tls/tls.crt
    tls_key = /etc/replog/tls/tls.key
    access = /etc/replog/settings/access.conf
    # kafka_listen = [::]:9092
    # archive = s3://BUCKET/PREFIX
    # archive_credentials = /etc/replog/s3/credentials
    # local_bytes = 6G
  access.conf: |
    [certificates]
    [tokens]
    [logs]
