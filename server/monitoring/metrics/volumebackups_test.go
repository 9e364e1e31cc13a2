package metrics_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/metrics"
)

func TestMetricsOfBackupsAndRestores(t *testing.T) {
	c := ct.New(t)
	c.Put(ct.Node("a", 1, time.Now()))
	put := func(name string, status volumebackup.Status, annotations map[string]string) {
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
		pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
		pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/" + name}
		pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: name}
		c.Put(pv)
		status.Claim = "uid"
		annotations[volumebackup.StatusAnnotation] = status.Encode()
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: "uid", Annotations: annotations}}
		claim.Spec.VolumeName = name
		claim.Status.Phase = corev1.ClaimBound
		c.Put(claim)
	}
	put("db", volumebackup.Status{LastGood: time.Unix(1000, 0), Verified: time.Unix(2000, 0), Warning: "damaged"}, map[string]string{})
	s := metrics.New("v1")
	testkit.Must(t, s.Register(metrics.NewState(c.Store, c.Kinds, member{})))
	text := scrape(t, s)
	wants(t, text, `holt_volume_backup_claims{state="Overdue"} 0`, `holt_volume_backup_warnings 0`, `holt_volume_backup_cluster_failing 0`,
		`holt_volume_backup_keys_unsafe 0`)
	if strings.Contains(text, "persistentvolumeclaim=") {
		t.Error("a cluster without backups has series for each claim")
	}

	settings := volumebackup.Settings{Interval: metav1.Duration{Duration: time.Hour}, Problem: "the bucket is full"}
	c.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}, Data: settings.Data()})
	put("new", volumebackup.Status{RestoredBytes: 1, TotalBytes: 4, Problem: "no space"}, volumebackup.Restore{Backup: "b"}.Annotations())
	wants(t, scrape(t, s), `holt_volume_backup_claims{state="Overdue"} 1`, `holt_volume_backup_claims{state="Restoring"} 1`,
		`holt_volume_backup_warnings 1`, `holt_volume_backup_cluster_failing 1`, `holt_volume_restores_failing 1`,
		`holt_volume_backup_state{namespace="shop",persistentvolumeclaim="db",state="Overdue"} 1`,
		`holt_volume_backup_last_success_timestamp_seconds{namespace="shop",persistentvolumeclaim="db"} 1000`,
		`holt_volume_backup_last_verification_timestamp_seconds{namespace="shop",persistentvolumeclaim="db"} 2000`,
		`holt_volume_restore_done_bytes{namespace="shop",persistentvolumeclaim="new"} 1`,
		`holt_volume_restore_size_bytes{namespace="shop",persistentvolumeclaim="new"} 4`,
		`holt_local_volumes{health="Restoring"} 1`, `holt_local_volumes{health="Unavailable"} 0`)
}
