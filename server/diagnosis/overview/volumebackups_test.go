package overview

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// backUpHourly publishes the settings of a cluster that has had backups for a day.
func backUpHourly(c *controllertest.Cluster, problem string) {
	settings := volumebackup.Settings{Location: "s3://bucket", Interval: metav1.Duration{Duration: time.Hour}, Since: now.Add(-day), Problem: problem}
	c.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}, Data: settings.Data()})
}

// putClaim adds a claim with a local volume on node n1. The path is NAMESPACE/NAME.
func putClaim(c *controllertest.Cluster, path string, status volumebackup.Status, annotations map[string]string) *corev1.PersistentVolumeClaim {
	namespace, name, _ := strings.Cut(path, "/")
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: namespace + "-" + name}}
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "n1"}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/" + pv.Name}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: namespace, Name: name}
	c.Put(pv)

	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(path)}}
	status.Claim = claim.UID
	claim.Annotations = map[string]string{volumebackup.StatusAnnotation: status.Encode()}
	maps.Copy(claim.Annotations, annotations)
	claim.Spec.VolumeName = pv.Name
	claim.Status.Phase = corev1.ClaimBound
	c.Put(claim)
	return claim
}

func restoreRequest(waitForNodes string) map[string]string {
	annotations := volumebackup.Restore{Backup: "b"}.Annotations()
	annotations[volumebackup.WaitForNodesAnnotation] = waitForNodes
	return annotations
}

var (
	recent = volumebackup.Status{LastGood: now.Add(-20 * time.Minute), Verified: now.Add(-3 * day)}
	optOut = map[string]string{volumebackup.IncludeAnnotation: "false"}
)

func wantText(t *testing.T, c *controllertest.Cluster, parts ...string) {
	t.Helper()
	text := clusterstatus.Text(&Build(t.Context(), input(c)).Overview, false)
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want:\n%s\nin:\n%s", part, text)
		}
	}
}

func TestVolumesWithoutBackupsAreNoWarning(t *testing.T) {
	c := cluster(t)
	putClaim(c, "shop/db", volumebackup.Status{Problem: "from the past", Warning: "from the past"}, nil)
	putClaim(c, "shop/cache", volumebackup.Status{}, optOut)
	wantText(t, c, "The cluster is healthy.", "Volume backups  off for 1 PVC; to turn them on, start the servers with --backup-to\nVersions")
}

func TestTheWorstBackupsComeFirst(t *testing.T) {
	c := cluster(t)
	backUpHourly(c, "")
	putClaim(c, "shop/fine", recent, nil)
	putClaim(c, "shop/older", volumebackup.Status{LastGood: now.Add(-50 * time.Minute)}, nil)
	putClaim(c, "shop/cache", volumebackup.Status{Warning: "damaged"}, optOut)
	wantProblems(t, input(c))

	putClaim(c, "shop/late", volumebackup.Status{LastGood: now.Add(-5 * time.Hour), Problem: "node n1 is down"}, nil)
	putClaim(c, "shop/busy", volumebackup.Status{LastGood: recent.LastGood, Problem: "the pause\nwas too long"}, nil)
	putClaim(c, "shop/shim", volumebackup.Status{Problem: "restart the pod", Unprotected: true}, nil)
	putClaim(c, "shop/damaged", volumebackup.Status{LastGood: recent.LastGood, Verified: recent.Verified, Warning: "a pack is missing"}, nil)
	wantProblems(t, input(c),
		"warning persistentvolumeclaim/busy: the last backup failed: the pause was too long $ holt why persistentvolumeclaim/busy -n shop",
		"warning persistentvolumeclaim/damaged: earlier backups need attention: a pack is missing $",
		"warning persistentvolumeclaim/late: the backup is overdue: node n1 is down $",
		"warning persistentvolumeclaim/shim: no backup is possible: restart the pod $")
	wantText(t, c, `Volume backups  3 Protected, 1 Failing, 1 Overdue, 1 Unprotected, 1 Excluded; every 60m to s3://bucket
                PVC           STATE                LAST GOOD BACKUP  LAST CHECK
                shop/late     Overdue              5h ago            never
                shop/shim     Unprotected          never             never
                shop/busy     Failing              20m ago           never
                shop/damaged  Protected (warning)  20m ago           3d ago
                shop/older    Protected            50m ago           never
                and 1 more; see holt volume backups -A
`)
}

func TestOnlyAReportThatAsksForItHasTheOutputOfABackupCommand(t *testing.T) {
	c := cluster(t)
	backUpHourly(c, "")
	putClaim(c, "shop/db", volumebackup.Status{LastGood: recent.LastGood, Problem: "the command failed", Warning: "a pack is missing"}, nil)
	outputs := func(in Input) (all []string) {
		for _, p := range Build(t.Context(), in).Problems {
			if p.Output != "" {
				all = append(all, p.Reason+" | "+p.Output)
			}
		}
		return all
	}
	in := input(c)
	if got := outputs(in); len(got) > 0 {
		t.Errorf("holt status gets %q", got)
	}
	in.BackupOutput = func(claim *corev1.PersistentVolumeClaim) string { return "output of " + claim.Name }
	if got := outputs(in); len(got) != 1 || got[0] != "the last backup failed: the command failed | output of db" {
		t.Errorf("the alerts get %q", got)
	}
}

func TestClaimsWithOneCauseShareAWarning(t *testing.T) {
	c := cluster(t)
	backUpHourly(c, "the bucket is full")
	for i := range 300 {
		putClaim(c, fmt.Sprintf("late/c%03d", i), volumebackup.Status{}, nil)
		putClaim(c, fmt.Sprintf("ns%03d/db", i), volumebackup.Status{LastGood: recent.LastGood, Problem: "no space"}, nil)
		putClaim(c, fmt.Sprintf("shop/c%03d", i), volumebackup.Status{Problem: "restart the pod", Unprotected: true}, nil)
	}
	wantProblems(t, input(c),
		"warning cluster/volume-backups: the bucket is full; as a result, the backup is overdue for 300 PVCs $ holt volume backups -A",
		"warning cluster/volume-backups: the last backup failed for 300 PVCs: no space (ns000/db, ns001/db, ns002/db and 297 more) $",
		"warning persistentvolumeclaim/c000: no backup is possible for this PVC and 299 more: restart the pod $ holt volume backups -n shop")
	data, err := json.Marshal(Build(t.Context(), input(c)))
	testkit.Must(t, err)
	if len(data) > 10<<10 {
		t.Errorf("the report has %d bytes", len(data))
	}
}

func TestRestoresShowTheirProgress(t *testing.T) {
	c := cluster(t)
	putClaim(c, "shop/a", volumebackup.Status{}, restoreRequest("3"))
	putClaim(c, "shop/b", volumebackup.Status{}, restoreRequest("3"))
	putClaim(c, "shop/db", volumebackup.Status{RestoredBytes: 1 << 30, TotalBytes: 4 << 30}, restoreRequest(""))
	wantProblems(t, input(c))

	putClaim(c, "shop/stuck", volumebackup.Status{TotalBytes: 2 << 30, Problem: "no space"}, restoreRequest(""))
	wantProblems(t, input(c), "warning persistentvolumeclaim/stuck: the restore is failing: no space $")
	wantText(t, c, `Restores        4 PVCs left; 1.0 GiB of 6.0 GiB restored
                PVC         RESTORED            STATE
                shop/stuck  0 MiB of 2.0 GiB    no space
                shop/db     1.0 GiB of 4.0 GiB  in progress
                shop/a      -                   the restore begins when 3 nodes are Ready`, "shop/b      -                   the same as above\n")

	putClaim(c, "shop/huge", volumebackup.Status{TotalBytes: math.MaxInt64}, restoreRequest(""))
	if total := Build(t.Context(), input(c)).Restores.TotalBytes; total != math.MaxInt64 {
		t.Errorf("the total is %d", total)
	}
}

func why(t *testing.T, c *controllertest.Cluster, key fsm.Key, may func(string, fsm.Key) bool) string {
	view := c.Store.View()
	o, _ := view.Get(key)
	d := (&diagnosis.Examiner{View: view, Now: now, May: may}).Examine(t.Context(), o)
	return display.Diagnosis(&d)
}

func inDefault(resource, name string) fsm.Key {
	return fsm.Key{Resource: resource, Namespace: "default", Name: name}
}

func TestWhyExplainsRestores(t *testing.T) {
	user := func(claim, node string) string {
		return `spec: {schedulerName: default-scheduler, nodeSelector: {zone: none}, nodeName: "` + node + `", ` +
			`volumes: [{persistentVolumeClaim: {claimName: ` + claim + `}}]}, status: {phase: Pending}`
	}
	c := cluster(t, `pods stuck `+user("stuck", "n1"), `pods early `+user("early", ""), `pods picky `+user("db", ""),
		`deployments.apps shop status: {conditions: [{type: Progressing, status: "False", message: timed out}]}`,
		`replicasets.apps set `+ownedBy("Deployment", "shop"), `pods db `+ownedBy("ReplicaSet", "set")+user("db", "n1"),
		`events e involvedObject: {uid: db}, type: Warning, reason: FailedMount, message: run holt volume import again`)
	putClaim(c, "default/db", volumebackup.Status{RestoredBytes: 1 << 30, TotalBytes: 4 << 30}, restoreRequest(""))
	putClaim(c, "default/stuck", volumebackup.Status{Problem: "no space"}, restoreRequest(""))
	putClaim(c, "default/early", volumebackup.Status{}, restoreRequest("3"))

	const progress = "is being restored from a backup (1.0 GiB of 4.0 GiB)"
	for key, want := range map[fsm.Key]string{
		inDefault("persistentvolumeclaims", "db"):    "warning: " + progress,
		inDefault("pods", "db"):                      "warning: persistentvolumeclaim/db: " + progress,
		inDefault("deployments.apps", "shop"):        "warning: pod/db: persistentvolumeclaim/db: " + progress,
		inDefault("persistentvolumeclaims", "stuck"): "the restore is failing: no space",
		inDefault("pods", "stuck"):                   "the restore is failing: no space",
		inDefault("pods", "early"):                   "the restore begins when 3 nodes are Ready",
	} {
		if text := why(t, c, key, nil); !strings.Contains(text, want) || strings.Contains(text, "error") || strings.Contains(text, "import") {
			t.Errorf("%v: want %q:\n%s", key, want, text)
		}
	}
	if text := why(t, c, inDefault("pods", "picky"), nil); !strings.Contains(text, "The closest match is n1") {
		t.Errorf("the restore hides why the pod has no node:\n%s", text)
	}

	for key, want := range map[fsm.Key]apps.Health{inDefault("deployments.apps", "shop"): apps.Progressing,
		inDefault("pods", "early"): apps.Progressing, inDefault("pods", "picky"): apps.Down} {
		o, _ := c.Store.View().Get(key)
		if got := apps.StatusOf(c.Store.View(), o, now).Health; got != want {
			t.Errorf("%v is %s, want %s", key, got, want)
		}
	}
}

func TestWhyExplainsBackups(t *testing.T) {
	c := cluster(t)
	backUpHourly(c, "s3://bucket is full")
	putClaim(c, "default/fine", recent, nil)
	putClaim(c, "default/late", volumebackup.Status{}, nil)
	tenant := func(_ string, key fsm.Key) bool { return key.Namespace == "default" }
	for want, text := range map[string]string{
		"was taken 20m ago, and its backups were last verified 3d ago":         why(t, c, inDefault("persistentvolumeclaims", "fine"), tenant),
		"persistentvolumeclaim/fine in default: its last good backup":          why(t, c, fsm.Key{Resource: "persistentvolumes", Name: "default-fine"}, nil),
		"warning: the backup is overdue: s3://bucket is full":                  why(t, c, inDefault("persistentvolumeclaims", "late"), nil),
		"warning: the backup is overdue: the cluster's backups have a problem": why(t, c, inDefault("persistentvolumeclaims", "late"), tenant),
	} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q:\n%s", want, text)
		}
	}
}
