# What to scrape, for Prometheus: as a whole configuration, or its parts in yours. Harbinger answers other machines only where
# http.listen says so, as 0.0.0.0:9690 does; its default is 127.0.0.1.
global:
  scrape_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: harbinger
    static_configs:
      - targets: ["harbinger:9690"]
    # With http.token_file, add:
    #authorization: {credentials_file: /etc/prometheus/harbinger-token}
    # With http.certificate, add:
    #scheme: https
    #tls_config: {ca_file: /etc/prometheus/harbinger-ca.pem}
  - job_name: rabbitmq
    metrics_path: /metrics/per-object
    static_configs:
      - targets: ["rabbitmq:15692"]
