rule_files: [../../fluent-bit/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="signet",persistentvolumeclaim="audit-logs"}', values: 100x60}
      - {series: 'kubelet_volume_stats_available_bytes{namespace="signet",persistentvolumeclaim="audit-logs"}', values: 21x10 19x10 50x40}
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="vault",persistentvolumeclaim="audit-vault-0"}', values: 100x60}
      - {series: 'kubelet_volume_stats_available_bytes{namespace="vault",persistentvolumeclaim="audit-vault-0"}', values: 21x10 19x10 50x40}
      - {series: vault_audit_sink_failure, values: _x15 1x30 2x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertname!="AuditNotScheduled"}', eval_time: 10m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="AuditVolumeFilling"}', value: 2}
          - {labels: '{alertname="VaultAuditDeviceFailing"}', value: 1}
      - {expr: 'ALERTS{alertname!="AuditNotScheduled"}', eval_time: 40m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: '{alertname="VaultAuditDeviceFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'kube_deployment_status_replicas_available{namespace="signet",deployment="audit-collector"}', values: 1x5 0x20}
      - {series: 'kube_daemonset_status_number_unavailable{namespace="audit-shippers",daemonset="ship-signet"}', values: 0x5 1x20}
      - {series: 'kube_pod_container_status_ready{namespace="vault",container="fluent-bit"}', values: 1x5 0x20}
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="vault",persistentvolumeclaim="vault-0-ship-state"}', values: 100x30}
      - {series: 'kubelet_volume_stats_available_bytes{namespace="vault",persistentvolumeclaim="vault-0-ship-state"}', values: 51x5 49x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertname!="AuditNotScheduled"}', eval_time: 5m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="AuditShippingStalled"}', value: 4}]
