# Each alert fires for its fault, and not for the healthy series beside it. Run: make alerts
rule_files: [alerts.yaml]
tests:
- name: HoltNoLeader
  interval: 1m
  input_series:
  - {series: 'holt_raft_has_leader{instance="a"}', values: 1 0 1 1 0x9}
  - {series: 'holt_raft_has_leader{instance="b"}', values: 1x12}
  alert_rule_test:
  - {alertname: HoltNoLeader, eval_time: 2m}
  - alertname: HoltNoLeader
    eval_time: 6m
    exp_alerts:
    - exp_labels: {severity: critical, instance: a}
      exp_annotations:
        summary: A server has no leader, so it cannot write.
        description: Run holt member list. If a reaches no quorum, start the missing servers.
- name: HoltServersUnreachable
  interval: 1m
  input_series:
  - {series: 'holt_raft_has_leader{instance="a"}', values: 1x9 stale}
  alert_rule_test:
  - {alertname: HoltServersUnreachable, eval_time: 12m}
  - alertname: HoltServersUnreachable
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: Prometheus gets metrics from no server.
        description: Run holt status, and look at Prometheus' targets.
- name: HoltServerMissing
  interval: 1m
  input_series: &clusters
  - {series: 'holt_raft_is_voter{cluster="whole",instance="a"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="whole",instance="a"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="whole",instance="a"}', values: 3x60}
  - {series: 'holt_raft_is_voter{cluster="whole",instance="b"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="whole",instance="b"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="whole",instance="b"}', values: 3x60}
  - {series: 'holt_raft_is_voter{cluster="whole",instance="c"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="whole",instance="c"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="whole",instance="c"}', values: 3x60}
  - {series: 'holt_raft_is_voter{cluster="single",instance="a"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="single",instance="a"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="single",instance="a"}', values: 1x60}
  - {series: 'holt_raft_is_voter{cluster="two-of-three",instance="a"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="two-of-three",instance="a"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="two-of-three",instance="a"}', values: 3x60}
  - {series: 'holt_raft_is_voter{cluster="two-of-three",instance="b"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="two-of-three",instance="b"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="two-of-three",instance="b"}', values: 3x60}
  - {series: 'holt_raft_is_voter{cluster="four-of-five",instance="a"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="four-of-five",instance="a"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="four-of-five",instance="a"}', values: 5x60}
  - {series: 'holt_raft_is_voter{cluster="four-of-five",instance="b"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="four-of-five",instance="b"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="four-of-five",instance="b"}', values: 5x60}
  - {series: 'holt_raft_is_voter{cluster="four-of-five",instance="c"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="four-of-five",instance="c"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="four-of-five",instance="c"}', values: 5x60}
  - {series: 'holt_raft_is_voter{cluster="four-of-five",instance="d"}', values: 1x60}
  - {series: 'holt_raft_has_leader{cluster="four-of-five",instance="d"}', values: 1x60}
  - {series: 'holt_raft_voters{cluster="four-of-five",instance="d"}', values: 5x60}
  alert_rule_test:
  - {alertname: HoltServerMissing, eval_time: 4m}
  - alertname: HoltServerMissing
    eval_time: 6m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: two-of-three}
      exp_annotations:
        summary: A voter is down or cut off.
        description: Run holt member list. Start the server, or remove it with holt member remove.
    - exp_labels: {severity: warning, cluster: four-of-five}
      exp_annotations:
        summary: A voter is down or cut off.
        description: Run holt member list. Start the server, or remove it with holt member remove.
- name: HoltQuorumAtRisk
  interval: 1m
  input_series: *clusters
  alert_rule_test:
  - alertname: HoltQuorumAtRisk
    eval_time: 6m
    exp_alerts:
    - exp_labels: {severity: critical, cluster: two-of-three}
      exp_annotations:
        summary: The loss of one more server ends the quorum.
        description: Run holt member list. Start the missing servers, and restart no other server.
- name: HoltFrequentElections
  interval: 1m
  input_series:
  - {series: 'holt_raft_term{instance="a"}', values: 2 2 3 4 5 5 5 6 7 7}
  alert_rule_test:
  - {alertname: HoltFrequentElections, eval_time: 7m}
  - alertname: HoltFrequentElections
    eval_time: 9m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The leader changes often.
        description: Servers restart, stall or lose each other. Run holt status, and holt check on each server.
- name: HoltSlowDisk
  interval: 1m
  input_series:
  - {series: 'holt_raft_log_write_mean_seconds{instance="a"}', values: 0.08x30}
  - {series: 'holt_raft_log_write_mean_seconds{instance="idle"}', values: 0.4 stale}
  - {series: 'holt_raft_log_write_mean_seconds{instance="b"}', values: 0.004x30}
  alert_rule_test:
  - {alertname: HoltSlowDisk, eval_time: 10m}
  - alertname: HoltSlowDisk
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: A write to a server's log takes more than 50 ms.
        description: Run holt check on a. Move its data directory to a faster disk.
- name: HoltSlowCommits
  interval: 1m
  input_series:
  - {series: 'holt_raft_commit_duration_seconds_bucket{cluster="slow",le="1"}', values: 0+900x20}
  - {series: 'holt_raft_commit_duration_seconds_bucket{cluster="slow",le="2.5"}', values: 0+1000x20}
  - {series: 'holt_raft_commit_duration_seconds_bucket{cluster="slow",le="+Inf"}', values: 0+1000x20}
  - {series: 'holt_raft_commit_duration_seconds_bucket{cluster="fast",le="1"}', values: 0+995x20}
  - {series: 'holt_raft_commit_duration_seconds_bucket{cluster="fast",le="2.5"}', values: 0+1000x20}
  - {series: 'holt_raft_commit_duration_seconds_bucket{cluster="fast",le="+Inf"}', values: 0+1000x20}
  alert_rule_test:
  - alertname: HoltSlowCommits
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: slow}
      exp_annotations:
        summary: More than 1% of the writes take over a second.
        description: Run holt status. It names slow disks, processors and networks.
- name: HoltServerBehind
  interval: 1m
  input_series:
  - {series: 'holt_raft_commit_index{instance="a"}', values: 0+2000x9}
  - {series: 'holt_raft_applied_index{instance="a"}', values: 0+100x9}
  - {series: 'holt_raft_commit_index{instance="b"}', values: 3+2000x9}
  - {series: 'holt_raft_applied_index{instance="b"}', values: 0+2000x9}
  alert_rule_test:
  - alertname: HoltServerBehind
    eval_time: 7m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: A server does not keep up with the log.
        description: Run holt check on a.
- name: HoltVersionsDiffer
  interval: 1m
  input_series:
  - {series: 'holt_build_info{instance="a",version="v1"}', values: 1x70}
  - {series: 'holt_build_info{instance="b",version="v2"}', values: 1x70}
  alert_rule_test:
  - {alertname: HoltVersionsDiffer, eval_time: 30m}
  - alertname: HoltVersionsDiffer
    eval_time: 65m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The servers have run different versions for an hour.
        description: Run holt status, and complete the upgrade with holt upgrade.
- name: HoltStateFillingUp
  interval: 1m
  input_series:
  - {series: 'holt_fsm_object_bytes', values: 70x19 80x19}
  - {series: 'holt_fsm_object_limit_bytes', values: 100x39}
  alert_rule_test:
  - {alertname: HoltStateFillingUp, eval_time: 19m}
  - alertname: HoltStateFillingUp
    eval_time: 31m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The state has reached 75% of its limit.
        description: Delete objects that are not needed. apiserver_storage_objects counts them by resource.
- name: HoltStateAlmostFull
  interval: 1m
  input_series:
  - {series: 'holt_fsm_object_bytes', values: 90x9 96x9}
  - {series: 'holt_fsm_object_limit_bytes', values: 100x19}
  alert_rule_test:
  - {alertname: HoltStateAlmostFull, eval_time: 9m}
  - alertname: HoltStateAlmostFull
    eval_time: 12m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The state has reached 95% of its limit, at which writes are refused.
        description: Delete objects that are not needed. apiserver_storage_objects counts them by resource.
- name: HoltBackupFailing
  interval: 1m
  input_series:
  - {series: 'holt_backup_failing{instance="a",target="s3"}', values: 1x20}
  - {series: 'holt_backup_failing{instance="a",target="disk"}', values: 1 0x20}
  alert_rule_test:
  - alertname: HoltBackupFailing
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a, target: s3}
      exp_annotations:
        summary: Scheduled backups fail.
        description: Run holt status. It shows why a cannot write to s3.
- name: HoltBackupTooOld
  interval: 1m
  input_series:
  - {series: 'holt_backup_newest_timestamp_seconds{instance="a",target="s3"}', values: 60x60}
  - {series: 'holt_backup_newest_timestamp_seconds{instance="a",target="disk"}', values: 0+60x60}
  - {series: 'holt_backup_interval_seconds{instance="a"}', values: 600x60}
  alert_rule_test:
  - {alertname: HoltBackupTooOld, eval_time: 30m}
  - alertname: HoltBackupTooOld
    eval_time: 40m
    exp_alerts:
    - exp_labels: {severity: critical, instance: a, target: s3}
      exp_annotations:
        summary: The newest backup is older than two intervals.
        description: Run holt status. It shows why a cannot write to s3.
- name: HoltServerCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'holt_certificate_expiry_timestamp_seconds{instance="a",certificate="server"}', values: 2500000x20}
  - {series: 'holt_certificate_expiry_timestamp_seconds{instance="b",certificate="server"}', values: 2700000x20}
  alert_rule_test:
  - alertname: HoltServerCertificateExpiring
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a, certificate: server}
      exp_annotations:
        summary: A server's certificate expires within 30 days.
        description: The log of a says why the renewal fails.
- name: HoltNodeCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'kubelet_certificate_manager_client_ttl_seconds{instance="a"}', values: 2500000x20}
  - {series: 'kubelet_certificate_manager_client_ttl_seconds{instance="b"}', values: 2700000x20}
  alert_rule_test:
  - alertname: HoltNodeCertificateExpiring
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: A node's certificate expires within 30 days.
        description: The log of the agent at a says why the renewal fails.
- name: HoltCAExpiring
  interval: 1m
  input_series:
  - {series: 'holt_certificate_expiry_timestamp_seconds{cluster="old",certificate="ca"}', values: 15000000x20}
  - {series: 'holt_certificate_expiry_timestamp_seconds{cluster="new",certificate="ca"}', values: 16000000x20}
  - {series: 'holt_certificate_expiry_timestamp_seconds{cluster="new",certificate="server"}', values: 15000000x20}
  alert_rule_test:
  - alertname: HoltCAExpiring
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: old}
      exp_annotations:
        summary: The cluster's CA expires within 180 days.
        description: Replace the CA with holt rotate.
- name: HoltSiteCertificateExpiring
  interval: 1m
  input_series:
  - {series: 'nginx_ingress_controller_ssl_expire_time_seconds{controller_class="holt",namespace="n",secret_name="old",instance="a"}', values: 600000x20}
  - {series: 'nginx_ingress_controller_ssl_expire_time_seconds{controller_class="holt",namespace="n",secret_name="old",instance="b"}', values: 600000x20}
  - {series: 'nginx_ingress_controller_ssl_expire_time_seconds{controller_class="holt",namespace="n",secret_name="new",instance="a"}', values: 700000x20}
  alert_rule_test:
  - alertname: HoltSiteCertificateExpiring
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, secret_name: old}
      exp_annotations:
        summary: A site's certificate expires within 7 days.
        description: Run holt status. It says why n/old is not renewed.
- name: HoltSiteErrors
  interval: 1m
  input_series:
  - {series: 'nginx_ingress_controller_requests{controller_class="holt",namespace="n",ingress="bad",status="200"}', values: 0+90x20}
  - {series: 'nginx_ingress_controller_requests{controller_class="holt",namespace="n",ingress="bad",status="502"}', values: 0+10x20}
  - {series: 'nginx_ingress_controller_requests{controller_class="holt",namespace="n",ingress="good",status="404"}', values: 0+99x20}
  - {series: 'nginx_ingress_controller_requests{controller_class="holt",namespace="n",ingress="good",status="500"}', values: 0+1x20}
  alert_rule_test:
  - alertname: HoltSiteErrors
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, ingress: bad}
      exp_annotations:
        summary: A site answers more than 5% of its requests with 5xx.
        description: Run holt status, and read the logs of the pods behind n/bad.
- name: HoltSitesProcessRestarting
  interval: 1m
  input_series:
  - {series: 'holt_sites_process_start_time_seconds{instance="a"}', values: 1 1 2 3 3 4}
  alert_rule_test:
  - {alertname: HoltSitesProcessRestarting, eval_time: 4m}
  - alertname: HoltSitesProcessRestarting
    eval_time: 5m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: The process that serves a node's sites restarts often.
        description: The log of the agent at a says why the process ends.
- name: HoltServiceRefusesClients
  interval: 1m
  input_series:
  - {series: 'holt_proxy_failures_total{namespace="n",service="down",reason="no_backend"}', values: 0+5x20}
  - {series: 'holt_proxy_failures_total{namespace="n",service="guarded",reason="denied"}', values: 0+5x20}
  - {series: 'holt_proxy_failures_total{namespace="n",service="rolled",reason="no_backend"}', values: 0 5x20}
  alert_rule_test:
  - alertname: HoltServiceRefusesClients
    eval_time: 15m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, service: down, reason: no_backend}
      exp_annotations:
        summary: The proxy refuses clients of a Service.
        description: Check the pods behind n/down. The reason limit means too many connections.
- name: HoltProxyNearLimit
  interval: 1m
  input_series:
  - {series: 'holt_proxy_active_connections{instance="a",service="x"}', values: 40x9}
  - {series: 'holt_proxy_active_connections{instance="a",service="y"}', values: 35x9}
  - {series: 'holt_proxy_connection_limit{instance="a"}', values: 100x9}
  - {series: 'holt_proxy_active_connections{instance="b",service="x"}', values: 40x9}
  - {series: 'holt_proxy_connection_limit{instance="b"}', values: 100x9}
  alert_rule_test:
  - alertname: HoltProxyNearLimit
    eval_time: 6m
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: A node's proxy has reached 70% of its connections.
        description: One Service is refused at 80%. Raise the limit of open files of the agent at a, or add nodes.
- name: HoltVolumeUnavailable
  interval: 1m
  input_series:
  - {series: 'holt_volumes{cluster="down",health="Unavailable",instance="a"}', values: 1x10}
  - {series: 'holt_volumes{cluster="down",health="Unavailable",instance="b"}', values: 1x10}
  - {series: 'holt_volumes{cluster="rebooted",health="Unavailable"}', values: 0 0 0 0 1 1 1 0x3}
  - {series: 'holt_volumes{cluster="rebooted",health="Healthy"}', values: 3x10}
  - {series: 'holt_local_volumes{cluster="missing",health="Unavailable"}', values: 1x10}
  alert_rule_test:
  - alertname: HoltVolumeUnavailable
    eval_time: 6m
    exp_alerts:
    - exp_labels: {severity: critical, cluster: down}
      exp_annotations:
        summary: Pods cannot use a volume.
        description: Run holt status. It names the claim and the next step.
    - exp_labels: {severity: critical, cluster: missing}
      exp_annotations:
        summary: Pods cannot use a volume.
        description: Run holt status. It names the claim and the next step.
- name: HoltVolumeDegraded
  interval: 1m
  input_series:
  - {series: 'holt_volumes{cluster="stuck",health="Degraded"}', values: 1x40}
  - {series: 'holt_volumes{cluster="replacing",health="Degraded"}', values: 0x15 1x24}
  alert_rule_test:
  - alertname: HoltVolumeDegraded
    eval_time: 31m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: stuck}
      exp_annotations:
        summary: A replicated volume has only one usable copy.
        description: Run holt status. It names the claim and the next step.
- name: HoltVolumeBackupOverdue
  interval: 1m
  input_series:
  - {series: 'holt_volume_backup_claims{cluster="stuck",instance="a",state="Overdue"}', values: 1x40}
  - {series: 'holt_volume_backup_claims{cluster="stuck",instance="b",state="Overdue"}', values: 1x40}
  - {series: 'holt_volume_backup_claims{cluster="recovered",state="Overdue"}', values: 1x9 0x30}
  - {series: 'holt_volume_backup_claims{cluster="recent",state="Overdue"}', values: 0x9 1x30}
  - {series: 'holt_volume_backup_claims{cluster="fine",state="Protected"}', values: 3x40}
  alert_rule_test:
  - alertname: HoltVolumeBackupOverdue
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: critical, cluster: stuck}
      exp_annotations:
        summary: A volume has had no good backup for two intervals.
        description: Run holt status to see the cause and the affected PVCs.
- name: HoltVolumeBackupFailing
  interval: 1m
  input_series:
  - {series: 'holt_volume_backup_claims{cluster="stuck",instance="a",state="Failing"}', values: 1x40}
  - {series: 'holt_volume_backup_claims{cluster="stuck",instance="b",state="Failing"}', values: 1x40}
  - {series: 'holt_volume_backup_claims{cluster="recovered",state="Failing"}', values: 1x9 0x30}
  - {series: 'holt_volume_backup_claims{cluster="recent",state="Failing"}', values: 0x9 1x30}
  - {series: 'holt_volume_backup_claims{cluster="fine",state="Protected"}', values: 3x40}
  - {series: 'holt_volume_backup_cluster_failing{cluster="unreachable"}', values: 1x40}
  alert_rule_test:
  - alertname: HoltVolumeBackupFailing
    eval_time: 31m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: stuck}
      exp_annotations:
        summary: Backups of volumes are failing.
        description: Run holt status to see the cause and the affected PVCs.
    - exp_labels: {severity: warning, cluster: unreachable}
      exp_annotations:
        summary: Backups of volumes are failing.
        description: Run holt status to see the cause and the affected PVCs.
- name: HoltVolumeUnprotected
  interval: 1m
  input_series:
  - {series: 'holt_volume_backup_claims{cluster="stuck",instance="a",state="Unprotected"}', values: 1x40}
  - {series: 'holt_volume_backup_claims{cluster="stuck",instance="b",state="Unprotected"}', values: 1x40}
  - {series: 'holt_volume_backup_claims{cluster="recovered",state="Unprotected"}', values: 1x9 0x30}
  - {series: 'holt_volume_backup_claims{cluster="recent",state="Unprotected"}', values: 0x9 1x30}
  - {series: 'holt_volume_backup_claims{cluster="fine",state="Protected"}', values: 3x40}
  alert_rule_test:
  - alertname: HoltVolumeUnprotected
    eval_time: 31m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: stuck}
      exp_annotations:
        summary: A volume cannot be backed up.
        description: Run holt status to see the cause and the affected PVCs.
- name: HoltBackupKeysUnsafe
  interval: 1m
  input_series:
  - {series: 'holt_volume_backup_keys_unsafe{cluster="stuck",instance="a"}', values: 1x40}
  - {series: 'holt_volume_backup_keys_unsafe{cluster="stuck",instance="b"}', values: 1x40}
  - {series: 'holt_volume_backup_keys_unsafe{cluster="recovered"}', values: 1x9 0x30}
  - {series: 'holt_volume_backup_keys_unsafe{cluster="recent"}', values: 0x9 1x30}
  alert_rule_test:
  - alertname: HoltBackupKeysUnsafe
    eval_time: 31m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: stuck}
      exp_annotations:
        summary: The key of the backups exists only on the servers.
        description: Run holt keys export FILE, and keep that file outside the cluster.
- name: HoltVolumeBackupDamaged
  interval: 1m
  input_series:
  - {series: 'holt_volume_backup_warnings{cluster="stuck",instance="a"}', values: 1x40}
  - {series: 'holt_volume_backup_warnings{cluster="stuck",instance="b"}', values: 1x40}
  - {series: 'holt_volume_backup_warnings{cluster="recovered"}', values: 1x9 0x30}
  - {series: 'holt_volume_backup_warnings{cluster="recent"}', values: 0x9 1x30}
  alert_rule_test:
  - alertname: HoltVolumeBackupDamaged
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: stuck}
      exp_annotations:
        summary: A volume's earlier backups are damaged, or could not be verified or pruned.
        description: Run holt status to see the cause and the affected PVCs.
- name: HoltVolumeRestoreFailing
  interval: 1m
  input_series:
  - {series: 'holt_volume_restores_failing{cluster="stuck",instance="a"}', values: 1x40}
  - {series: 'holt_volume_restores_failing{cluster="stuck",instance="b"}', values: 1x40}
  - {series: 'holt_volume_restores_failing{cluster="recovered"}', values: 1x9 0x30}
  - {series: 'holt_volume_restores_failing{cluster="recent"}', values: 0x9 1x30}
  alert_rule_test:
  - alertname: HoltVolumeRestoreFailing
    eval_time: 16m
    exp_alerts:
    - exp_labels: {severity: warning, cluster: stuck}
      exp_annotations:
        summary: The restore of a volume keeps failing.
        description: Run holt status to see the cause and the affected PVCs.
