rule_files: [../rules.yaml]
tests:
  - name: a healthy cluster that rolls out fires no alert
    interval: 1m
    input_series:
      - {series: 'mainstay_health_state{instance="s1",state="Progressing"}', values: 1x120}
      - {series: 'mainstay_health_state{instance="s1",state="Down"}', values: 0x120}
      - {series: 'mainstay_health_root_cause{instance="s1",name="web",state="Progressing"}', values: 1x120}
      - {series: 'mainstay_raft_leader{instance="s1"}', values: 1x120}
      - {series: 'mainstay_raft_leader{instance="s2"}', values: 0x120}
      - {series: 'mainstay_workload_replicas_desired{instance="s1",name="web"}', values: 3x120}
      - {series: 'mainstay_workload_replicas_ready{instance="s1",name="web"}', values: 2x20 3x100}
      - {series: 'kubelet_volume_stats_available_bytes{persistentvolumeclaim="db"}', values: 300x120}
      - {series: 'kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="db"}', values: 1000x120}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: []}

  - name: an outage that two servers report is one alert, survives a new reason, and resolves
    interval: 1m
    input_series:
      - {series: 'mainstay_health_state{instance="s1",state="Down"}', values: 1x9 0x5}
      - series: 'mainstay_health_root_cause{instance="s1",kind="StatefulSet",namespace="shop",name="db",state="Down",reason="Crashing"}'
        values: 4x6 stale
      - series: 'mainstay_health_root_cause{instance="s1",kind="StatefulSet",namespace="shop",name="db",state="Down",reason="NotReady"}'
        values: _x7 4x2 stale
      - series: 'mainstay_health_root_cause{instance="s2",kind="StatefulSet",namespace="shop",name="db",state="Down",reason="Crashing"}'
        values: 4x6 stale
    alert_rule_test:
      - alertname: MainstayDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, kind: StatefulSet, namespace: shop, name: db}
            exp_annotations:
              summary: Something is down because of StatefulSet shop/db
              description: Run `mainstay health` for the cause.
      - {alertname: MainstayUnhealthy, eval_time: 7m}
      - {alertname: MainstayDown, eval_time: 11m}

  - name: a part of the cluster is named
    interval: 1m
    input_series:
      - {series: 'mainstay_health_root_cause{kind="Cluster",part="repository",state="Degraded"}', values: 1x10}
    alert_rule_test:
      - {alertname: MainstayDegraded, eval_time: 4m}
      - alertname: MainstayDegraded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, kind: Cluster, part: repository}
            exp_annotations:
              summary: Something is degraded because of Cluster (repository)
              description: Run `mainstay health` for the cause.

  - name: the other alerts fire
    interval: 1m
    input_series:
      - {series: 'mainstay_health_state{state="Down"}', values: 1x100 stale}
      - {series: 'mainstay_raft_leader{instance="s1"}', values: 0x120}
      - {series: 'mainstay_revision_lag_seconds{instance="s1"}', values: 0+60x120}
      - {series: 'mainstay_evictions_paused{instance="s1"}', values: 1x120}
      - {series: 'mainstay_workload_replicas_desired{name="web"}', values: 3x120}
      - {series: 'mainstay_workload_replicas_ready{name="web"}', values: 2x120}
      - {series: 'kubelet_volume_stats_available_bytes{persistentvolumeclaim="db"}', values: 300-1x120}
      - {series: 'kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="db"}', values: 1000x120}
      - {series: 'container_cpu_cfs_periods_total{pod="web-1"}', values: 0+600x120}
      - {series: 'container_cpu_cfs_throttled_periods_total{pod="web-1"}', values: 0+400x120}
      - {series: 'mainstay_node_evictions_total{instance="n1",signal="memory.available"}', values: 0x60 1x60}
    promql_expr_test:
      - expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2h]))'
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="MainstayUnhealthy"}', value: 1}
          - {labels: '{alertname="MainstayMetricsMissing"}', value: 1}
          - {labels: '{alertname="MainstayNoLeader"}', value: 1}
          - {labels: '{alertname="MainstayCommitNotApplied"}', value: 1}
          - {labels: '{alertname="MainstayEvictionsPaused"}', value: 1}
          - {labels: '{alertname="MainstayReplicasMissing"}', value: 1}
          - {labels: '{alertname="MainstayVolumeFillingUp"}', value: 1}
          - {labels: '{alertname="MainstayContainerThrottled"}', value: 1}
          - {labels: '{alertname="MainstayNodeEvictsPods"}', value: 1}

  - name: a claim whose last backup is two days old is an alert
    interval: 1m
    input_series:
      - series: 'mainstay_backup_last_success_timestamp_seconds{instance="s1",namespace="shop",persistentvolumeclaim="db"}'
        values: 0x3400
      - series: 'mainstay_backup_last_success_timestamp_seconds{instance="s1",namespace="shop",persistentvolumeclaim="ok"}'
        values: 0+60x3400
    alert_rule_test:
      - {alertname: MainstayBackupTooOld, eval_time: 47h, exp_alerts: []}
      - alertname: MainstayBackupTooOld
        eval_time: 55h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, persistentvolumeclaim: db}
            exp_annotations:
              summary: Claim shop/db has no recent backup
              description: Run `mainstay get backups -n shop`.
