package live_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/console/consoletest"
)

func (f *fixture) report(node string, report volumedata.Report) {
	f.Put(f.Object("nodes", "/"+node, `metadata: {annotations: {`+volumedata.ReportAnnotation+`: '`+report.Encode()+`'}},
		status: {conditions: [{type: Ready, status: "True"}]}`))
}

func TestOnlyReadersOfNodesSeeUnusedData(t *testing.T) {
	withShop(t, func(t *testing.T, f *fixture) {
		f.Grant(consoletest.ViewResources...)
		tenant := f.open(consoletest.Tenant)
		admin := f.open(consoletest.Admin)
		data := volumedata.Data{Volume: "pvc-hidden", Kind: transfer.Directory, Label: volumedata.Label{Namespace: "default", Claim: "hidden"}}
		f.report("b", volumedata.Report{Data: []volumedata.Data{data}})

		const command = "holt volume adopt pvc-hidden hidden -n default --node b"
		admin.after(2 * time.Second).wantProblems("warning node/b .*pvc-hidden.*" + command)
		if got := admin.UnusedData["b/folder/pvc-hidden"]; got == nil || got.Health != "Unclaimed" || got.Command != command {
			t.Errorf("the unused data is %+v", got)
		}
		tenant.after(0).neverSaw("hidden|unusedData")

		f.report("b", volumedata.Report{})
		admin.after(2 * time.Second).wantProblems()
		consoletest.Equal(t, "unused data", len(admin.UnusedData), 0)
	})
}

func TestALocalVolumeWithoutFilesIsUnavailable(t *testing.T) {
	withShop(t, func(t *testing.T, f *fixture) {
		f.report("b", volumedata.Report{})
		f.Put(f.Object("persistentvolumes", "/v", `metadata: {annotations: {pv.kubernetes.io/provisioned-by: holt.dev/local, holt.dev/node: b}},
			spec: {local: {path: /v}, claimRef: {namespace: default, name: db}}`))
		f.Put(f.Object("persistentvolumeclaims", "default/db", `metadata: {annotations: {pv.kubernetes.io/bind-completed: "yes",
			volume.kubernetes.io/selected-node: old}}, spec: {volumeName: v}, status: {phase: Bound}`))
		c := f.open(consoletest.Admin)
		consoletest.Equal(t, "health", c.Volumes["default/db"].Health, "Healthy")
		consoletest.Equal(t, "node", c.Volumes["default/db"].Node, "b")

		f.report("b", volumedata.Report{Missing: []string{"v"}})
		c.after(2 * time.Second).wantProblems("error persistentvolumeclaim/db .*files are missing.*holt volume import db FILE")
		consoletest.Equal(t, "health", c.Volumes["default/db"].Health, "Unavailable")
	})
}

func TestABackupBecomesOverdueWithoutAnyEvent(t *testing.T) {
	withShop(t, func(t *testing.T, f *fixture) {
		f.answer()
		f.report("b", volumedata.Report{})
		f.Grant(consoletest.ViewResources...)
		settings := volumebackup.Settings{Interval: metav1.Duration{Duration: time.Hour}, Problem: "s3://hidden is full"}
		f.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}, Data: settings.Data()})
		f.Put(f.Object("persistentvolumes", "/v", `metadata: {annotations: {pv.kubernetes.io/provisioned-by: holt.dev/local, holt.dev/node: b}},
			spec: {local: {path: /v}, claimRef: {namespace: default, name: db}}`))
		status := volumebackup.Status{Claim: "db", LastGood: time.Now().Add(-2*time.Hour + 5*time.Second), Warning: "a pack is missing"}
		f.Put(f.Object("persistentvolumeclaims", "default/db", `metadata: {uid: db, annotations: {`+volumebackup.StatusAnnotation+`: '`+status.Encode()+`'}},
			spec: {volumeName: v}, status: {phase: Bound}`))
		admin := f.open(consoletest.Admin)
		tenant := f.open(consoletest.Tenant)
		if got := admin.Volumes["default/db"].Backup; got.State != volumebackup.Protected || !got.LastGood.Equal(status.LastGood) {
			t.Errorf("got %+v", got)
		}

		const damage = "warning persistentvolumeclaim/db .*a pack is missing"
		admin.after(15*time.Second).wantProblems("warning cluster/volume-backups .*s3://hidden is full; .* overdue for 1 PVC",
			"warning server/s1", damage)
		consoletest.Equal(t, "reason", admin.Volumes["default/db"].Backup.Reason, settings.Problem)
		tenant.after(0).wantProblems(damage)
		consoletest.Equal(t, "state", tenant.Volumes["default/db"].Backup.State, volumebackup.Overdue)
		tenant.neverSaw("hidden")
	})
}
