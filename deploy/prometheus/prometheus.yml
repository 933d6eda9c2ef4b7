# Prometheus for a playground on this machine. See ../README.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: tikv
    static_configs:
      # List one management port for each process. A playground runs all of its nodes in one, unless it was started with --processes.
      - targets: ["127.0.0.1:8558"]
