# Scrapes the nodes' --http address. The job label identifies the installation in
# the rules and the dashboard.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: usher
    static_configs:
      - targets: ["usher:8081"]
