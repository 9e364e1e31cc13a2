# Alerts for Holt's own metrics. kubernetes-mixin has the alerts for pods, nodes and volumes.
# A Prometheus that watches several clusters must give their targets the label cluster.
groups:
- name: holt-servers
  rules:
  - alert: HoltNoLeader
    expr: holt_raft_has_leader == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A server has no leader, so it cannot write.
      description: Run holt member list. If {{ $labels.instance }} reaches no quorum, start the missing servers.
  - alert: HoltServersUnreachable
    expr: absent(holt_raft_has_leader)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: Prometheus gets metrics from no server.
      description: Run holt status, and look at Prometheus' targets.
  - alert: HoltServerMissing
    expr: |-
      count by (cluster) (holt_raft_is_voter == 1 and holt_raft_has_leader == 1)
        < max by (cluster) (holt_raft_voters)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A voter is down or cut off.
      description: Run holt member list. Start the server, or remove it with holt member remove.
  - alert: HoltQuorumAtRisk
    expr: |-
      count by (cluster) (holt_raft_is_voter == 1 and holt_raft_has_leader == 1)
        < max by (cluster) (holt_raft_voters)
        <= floor(max by (cluster) (holt_raft_voters) / 2) + 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The loss of one more server ends the quorum.
      description: Run holt member list. Start the missing servers, and restart no other server.
  - alert: HoltFrequentElections
    expr: max by (cluster) (changes(holt_raft_term[30m])) >= 5
    labels: {severity: warning}
    annotations:
      summary: The leader changes often.
      description: Servers restart, stall or lose each other. Run holt status, and holt check on each server.
  - alert: HoltSlowDisk
    expr: avg_over_time(holt_raft_log_write_mean_seconds[10m]) > 0.05
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A write to a server's log takes more than 50 ms.
      description: Run holt check on {{ $labels.instance }}. Move its data directory to a faster disk.
  - alert: HoltSlowCommits
    expr: histogram_quantile(0.99, sum by (cluster, le) (rate(holt_raft_commit_duration_seconds_bucket[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: More than 1% of the writes take over a second.
      description: Run holt status. It names slow disks, processors and networks.
  - alert: HoltServerBehind
    expr: holt_raft_commit_index - holt_raft_applied_index > 1000
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A server does not keep up with the log.
      description: Run holt check on {{ $labels.instance }}.
  - alert: HoltVersionsDiffer
    expr: count by (cluster) (count by (cluster, version) (holt_build_info)) > 1
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: The servers have run different versions for an hour.
      description: Run holt status, and complete the upgrade with holt upgrade.
  - alert: HoltStateFillingUp
    expr: max by (cluster) (holt_fsm_object_bytes / holt_fsm_object_limit_bytes) > 0.75
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The state has reached 75% of its limit.
      description: Delete objects that are not needed. apiserver_storage_objects counts them by resource.
  - alert: HoltStateAlmostFull
    expr: max by (cluster) (holt_fsm_object_bytes / holt_fsm_object_limit_bytes) > 0.95
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The state has reached 95% of its limit, at which writes are refused.
      description: Delete objects that are not needed. apiserver_storage_objects counts them by resource.
- name: holt-backups
  rules:
  - alert: HoltBackupFailing
    expr: holt_backup_failing == 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Scheduled backups fail.
      description: Run holt status. It shows why {{ $labels.instance }} cannot write to {{ $labels.target }}.
  - alert: HoltBackupTooOld
    expr: |-
      time() - holt_backup_newest_timestamp_seconds
        > ignoring (target) group_left 2 * holt_backup_interval_seconds
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: The newest backup is older than two intervals.
      description: Run holt status. It shows why {{ $labels.instance }} cannot write to {{ $labels.target }}.
- name: holt-certificates
  rules:
  - alert: HoltServerCertificateExpiring
    expr: holt_certificate_expiry_timestamp_seconds{certificate="server"} - time() < 30 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A server's certificate expires within 30 days.
      description: The log of {{ $labels.instance }} says why the renewal fails.
  - alert: HoltNodeCertificateExpiring
    expr: kubelet_certificate_manager_client_ttl_seconds < 30 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A node's certificate expires within 30 days.
      description: The log of the agent at {{ $labels.instance }} says why the renewal fails.
  - alert: HoltCAExpiring
    expr: min by (cluster) (holt_certificate_expiry_timestamp_seconds{certificate="ca"}) - time() < 180 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The cluster's CA expires within 180 days.
      description: Replace the CA with holt rotate.
  - alert: HoltSiteCertificateExpiring
    expr: |-
      min by (cluster, namespace, secret_name) (nginx_ingress_controller_ssl_expire_time_seconds{controller_class="holt"})
        - time() < 7 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A site's certificate expires within 7 days.
      description: Run holt status. It says why {{ $labels.namespace }}/{{ $labels.secret_name }} is not renewed.
- name: holt-volumes
  rules:
  - alert: HoltVolumeUnavailable
    expr: max by (cluster) (holt_volumes{health="Unavailable"}) > 0 or max by (cluster) (holt_local_volumes{health="Unavailable"}) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: Pods cannot use a volume.
      description: Run holt status. It names the claim and the next step.
  - alert: HoltVolumeDegraded
    expr: max by (cluster) (holt_volumes{health="Degraded"}) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A replicated volume has only one usable copy.
      description: Run holt status. It names the claim and the next step.
- name: holt-volume-backups
  rules:
  - alert: HoltVolumeBackupOverdue
    expr: max by (cluster) (holt_volume_backup_claims{state="Overdue"}) > 0
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: A volume has had no good backup for two intervals.
      description: Run holt status to see the cause and the affected PVCs.
  - alert: HoltVolumeBackupFailing
    expr: |-
      max by (cluster) (holt_volume_backup_claims{state="Failing"}) > 0
        or max by (cluster) (holt_volume_backup_cluster_failing) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: Backups of volumes are failing.
      description: Run holt status to see the cause and the affected PVCs.
  - alert: HoltVolumeUnprotected
    expr: max by (cluster) (holt_volume_backup_claims{state="Unprotected"}) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A volume cannot be backed up.
      description: Run holt status to see the cause and the affected PVCs.
  - alert: HoltBackupKeysUnsafe
    expr: max by (cluster) (holt_volume_backup_keys_unsafe) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The key of the backups exists only on the servers.
      description: Run holt keys export FILE, and keep that file outside the cluster.
  - alert: HoltVolumeBackupDamaged
    expr: max by (cluster) (holt_volume_backup_warnings) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A volume's earlier backups are damaged, or could not be verified or pruned.
      description: Run holt status to see the cause and the affected PVCs.
  - alert: HoltVolumeRestoreFailing
    expr: max by (cluster) (holt_volume_restores_failing) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The restore of a volume keeps failing.
      description: Run holt status to see the cause and the affected PVCs.
- name: holt-traffic
  rules:
  - alert: HoltSiteErrors
    expr: |-
      sum by (cluster, namespace, ingress) (rate(nginx_ingress_controller_requests{controller_class="holt", status=~"5.."}[5m]))
        / sum by (cluster, namespace, ingress) (rate(nginx_ingress_controller_requests{controller_class="holt"}[5m])) > 0.05
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: A site answers more than 5% of its requests with 5xx.
      description: Run holt status, and read the logs of the pods behind {{ $labels.namespace }}/{{ $labels.ingress }}.
  - alert: HoltSitesProcessRestarting
    expr: changes(holt_sites_process_start_time_seconds[15m]) >= 3
    labels: {severity: warning}
    annotations:
      summary: The process that serves a node's sites restarts often.
      description: The log of the agent at {{ $labels.instance }} says why the process ends.
  - alert: HoltServiceRefusesClients
    expr: sum by (cluster, namespace, service, reason) (rate(holt_proxy_failures_total{reason=~"no_backend|limit"}[5m])) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The proxy refuses clients of a Service.
      description: Check the pods behind {{ $labels.namespace }}/{{ $labels.service }}. The reason limit means too many connections.
  - alert: HoltProxyNearLimit
    expr: |-
      sum by (cluster, instance) (holt_proxy_active_connections)
        / max by (cluster, instance) (holt_proxy_connection_limit) > 0.7
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A node's proxy has reached 70% of its connections.
      description: One Service is refused at 80%. Raise the limit of open files of the agent at {{ $labels.instance }}, or add nodes.
