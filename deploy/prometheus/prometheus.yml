# An example for Prometheus. The alerts and the dashboard need the job name "replog", and the label
# "cluster", with a different value for each cluster.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: replog
    # For members without TLS, delete scheme and tls_config.
    scheme: https
    tls_config:
      # A copy of ca.crt. For several clusters, concatenate their files.
      ca_file: replog-ca.crt
    static_configs:
      # The setting "http" of each member, with a host that its certificate names.
      - targets: ["10.0.0.1:7450", "10.0.0.2:7450", "10.0.0.3:7450"]
        labels:
          cluster: main
