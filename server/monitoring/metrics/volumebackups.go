package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/diagnosis/protection"
)

// The sums exist in every cluster, and are zero without backups.
var (
	backupClaims   = desc("holt_volume_backup_claims", "Number of PersistentVolumeClaims, by the state of their backups.", "state")
	backupWarnings = desc("holt_volume_backup_warnings", "Number of PersistentVolumeClaims whose earlier backups are damaged, or could not be verified or pruned.")
	backupsFailing = desc("holt_volume_backup_cluster_failing", "Whether the backups of volumes have a problem as a whole, such as an unreachable location.")
	unsafeKeys     = desc("holt_volume_backup_keys_unsafe", "Whether the key of the backups exists only on the servers. Run holt keys export FILE.")
	failedRestores = desc("holt_volume_restores_failing", "Number of PersistentVolumeClaims whose last attempt at a restore failed.")
)

// The metrics of one claim have the labels of kubelet_volume_stats_*, so that queries can join them.
var (
	backupState = desc("holt_volume_backup_state", "Always 1; the label shows the state of the claim's backups.",
		"namespace", "persistentvolumeclaim", "state")
	backupLastGood = claimDesc("holt_volume_backup_last_success_timestamp_seconds", "Time of the claim's last good backup.")
	backupVerified = claimDesc("holt_volume_backup_last_verification_timestamp_seconds", "When the claim's backups were last read back.")
	restoredBytes  = claimDesc("holt_volume_restore_done_bytes", "Data that has been restored into the claim so far.")
	restoreSize    = claimDesc("holt_volume_restore_size_bytes", "Size of the backup that is being restored into the claim, or 0 if it is not known yet.")
)

func claimDesc(name, help string) *prometheus.Desc {
	return desc(name, help, "namespace", "persistentvolumeclaim")
}

func describeVolumeBackups(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{backupClaims, backupWarnings, backupsFailing, unsafeKeys, failedRestores,
		backupState, backupLastGood, backupVerified, restoredBytes, restoreSize} {
		to <- d
	}
}

func collectVolumeBackups(v fsm.View, now time.Time, to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	cluster := protection.Read(v)
	states := map[volumebackup.State]float64{}
	var warnings, failing float64
	for claim, p := range cluster.All(now) {
		states[p.State]++
		warnings += truth(p.Warning != "")
		failing += truth(p.RestoreFailing())

		gauge(backupState, 1, claim.Namespace, claim.Name, string(p.State))
		if !p.LastGood.IsZero() {
			gauge(backupLastGood, float64(p.LastGood.Unix()), claim.Namespace, claim.Name)
		}
		if !p.Verified.IsZero() {
			gauge(backupVerified, float64(p.Verified.Unix()), claim.Namespace, claim.Name)
		}
		if p.State == volumebackup.Restoring {
			gauge(restoredBytes, float64(p.RestoredBytes), claim.Namespace, claim.Name)
			gauge(restoreSize, float64(p.TotalBytes), claim.Namespace, claim.Name)
		}
	}
	for _, state := range volumebackup.States {
		gauge(backupClaims, states[state], string(state))
	}
	gauge(backupWarnings, warnings)
	gauge(failedRestores, failing)
	gauge(unsafeKeys, truth(cluster.Settings.KeysProblem != ""))
	gauge(backupsFailing, truth(cluster.Settings.Problem != ""))
}
