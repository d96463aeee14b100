rule_files: [../../fluent-bit/alerts.yaml, ../../prometheus/alerts.yaml]
evaluation_interval: 1h
tests:
  - name: the job never runs
    interval: 1h
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing",alertname=~"AuditNotScheduled|SignetReconcileMissing"})
        eval_time: 48h
        exp_samples: []
      - {expr: *firing, eval_time: 70h, exp_samples: [&unscheduled {labels: '{alertname="AuditNotScheduled"}', value: 1}]}
  - name: the job runs for four days and vanishes, and one alert takes over from the other
    interval: 1h
    input_series:
      - series: kube_cronjob_status_last_schedule_time{namespace="signet",cronjob="signet-audit-reconcile"}
        values: 0x23 86400x23 172800x23 259200x23
    promql_expr_test:
      - {expr: *firing, eval_time: 95h, exp_samples: []}
      - {expr: *firing, eval_time: 100h, exp_samples: [&missing {labels: '{alertname="SignetReconcileMissing"}', value: 1}]}
      - {expr: *firing, eval_time: 166h, exp_samples: [*missing, *unscheduled]}
      - {expr: *firing, eval_time: 200h, exp_samples: [*unscheduled]}
