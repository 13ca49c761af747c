# Prometheus alerting rules for Mainstay: see docs/operations/monitoring.md.
# Every server reports the same health and workloads, so the rules aggregate the servers away.
groups:
  - name: mainstay-health
    rules:
      # One alert for each root cause. The reason is left out, because a new label value would restart the alert.
      - alert: MainstayDown
        expr: max by (kind, namespace, name, host, part) (mainstay_health_root_cause{state="Down"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Something is down because of {{ $labels.kind }}
            {{- with $labels.name }} {{ with $labels.namespace }}{{ . }}/{{ end }}{{ . }}{{ end }}
            {{- with $labels.host }} {{ . }}{{ end }}{{ with $labels.part }} ({{ . }}){{ end }}
          description: Run `mainstay health` for the cause.
      - alert: MainstayDegraded
        expr: max by (kind, namespace, name, host, part) (mainstay_health_root_cause{state="Degraded"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Something is degraded because of {{ $labels.kind }}
            {{- with $labels.name }} {{ with $labels.namespace }}{{ . }}/{{ end }}{{ . }}{{ end }}
            {{- with $labels.host }} {{ . }}{{ end }}{{ with $labels.part }} ({{ . }}){{ end }}
          description: Run `mainstay health` for the cause.
      # Prometheus sees a root cause only if it may list that kind. It always sees the state of the cluster.
      - alert: MainstayUnhealthy
        expr: |
          max by (state) (mainstay_health_state{state=~"Degraded|Down"}) == 1
          unless on (state) mainstay_health_root_cause
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster is {{ $labels.state }}
          description: Run `mainstay health` for the cause. Prometheus lacks permission to see it.
      - alert: MainstayMetricsMissing
        expr: absent(mainstay_health_state)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No server reports the cluster's health
          description: The servers are down, or Prometheus cannot scrape them. Run `mainstay status`.

  - name: mainstay-servers
    rules:
      - alert: MainstayNoLeader
        expr: max(mainstay_raft_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No server is the leader
          description: Pods keep running, but nothing is deployed or repaired. Run `mainstay status`.
      - alert: MainstayCommitNotApplied
        expr: max(mainstay_revision_lag_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The head of the branch has waited for more than five minutes
          description: Run `mainstay status`.
      - alert: MainstayEvictionsPaused
        expr: max(mainstay_evictions_paused) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: So many nodes are NotReady that their Pods are not replaced
          description: Check the network between nodes and servers. Run `mainstay get nodes`.

  # Trends, which health does not judge.
  - name: mainstay-workloads
    rules:
      - alert: MainstayReplicasMissing
        expr: |
          max by (kind, namespace, name) (mainstay_workload_replicas_desired - mainstay_workload_replicas_ready) > 0
          unless on (kind, namespace, name) mainstay_health_subject{state=~"Degraded|Down"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} has lacked ready Pods for 30 minutes"
          description: Run `mainstay health -n {{ $labels.namespace }}`.
      - alert: MainstayVolumeFillingUp
        expr: |
          min by (namespace, persistentvolumeclaim) (
            predict_linear(kubelet_volume_stats_available_bytes[6h], 24 * 3600) < 0
            and kubelet_volume_stats_available_bytes < 0.4 * kubelet_volume_stats_capacity_bytes
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} will be full within a day
          description: Raise its request in Git, or delete data.
      # Health knows only the schedule. Set this limit to what you can afford to lose.
      - alert: MainstayBackupTooOld
        expr: |
          time() - max by (namespace, persistentvolumeclaim) (mainstay_backup_last_success_timestamp_seconds)
          > 48 * 3600
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: Claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has no recent backup
          description: Run `mainstay get backups -n {{ $labels.namespace }}`.
      - alert: MainstayContainerThrottled
        expr: |
          sum by (namespace, pod, container) (rate(container_cpu_cfs_throttled_periods_total[5m]))
          / sum by (namespace, pod, container) (rate(container_cpu_cfs_periods_total[5m])) > 0.5
        for: 30m
        labels: {severity: info}
        annotations:
          summary: Container {{ $labels.container }} of {{ $labels.namespace }}/{{ $labels.pod }} is often throttled
          description: Raise its CPU limit in Git, or remove it.
      - alert: MainstayNodeEvictsPods
        expr: sum by (instance, signal) (increase(mainstay_node_evictions_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has evicted Pods because of {{ $labels.signal }}
          description: Run `mainstay describe node {{ $labels.instance }}`.
