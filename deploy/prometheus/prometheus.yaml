# Use this Prometheus configuration as it is, or copy its parts into yours. Harbinger listens on 127.0.0.1 by default.
# To scrape it from another machine, set http.listen to 0.0.0.0:9690, and protect the port as operating.md shows.
# Without a token, Harbinger answers only if the target is an IP address or a name without a dot.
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
