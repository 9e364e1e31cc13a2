package diagnosis_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
)

var (
	claimKey  = fsm.Key{Resource: "persistentvolumeclaims", Namespace: "default", Name: "mine"}
	volumeKey = fsm.Key{Resource: "persistentvolumes", Name: "v"}
	podKey    = fsm.Key{Resource: "pods", Namespace: "default", Name: "p"}

	filesMissing = volumedata.Report{Missing: []string{"v"}}
)

func nodeKey(name string) fsm.Key { return fsm.Key{Resource: "nodes", Name: name} }

func tenant(_ string, key fsm.Key) bool { return key.Namespace == "default" }

// dataOf returns a report whose labels belong to the namespace "secret".
func dataOf(volumes ...string) (report volumedata.Report) {
	for _, name := range volumes {
		label := volumedata.Label{Namespace: "secret", Claim: "db"}
		report.Data = append(report.Data, volumedata.Data{Volume: name, Kind: transfer.Directory, Label: label})
	}
	return report
}

// reporting returns a cluster with the Ready nodes a and b.
func reporting(t *testing.T, a, b volumedata.Report) *ct.Cluster {
	c := ct.New(t)
	for name, report := range map[string]volumedata.Report{"a": a, "b": b} {
		n := ct.Node(name, 10, time.Now())
		n.Annotations = map[string]string{volumedata.ReportAnnotation: report.Encode(), localvolume.PathAnnotation: "/volumes"}
		c.Put(n)
	}
	return c
}

// withVolume runs a test for a local and a sized volume v on node a, whose pod has not started.
func withVolume(t *testing.T, a, b volumedata.Report, test func(*testing.T, *ct.Cluster)) {
	for _, class := range []string{"local", "sized"} {
		t.Run(class, func(t *testing.T) {
			c := reporting(t, a, b)
			pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
			pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "mine"}
			if class == "local" {
				pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
				pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/volumes/v"}
			} else {
				pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: "v"}
				only := copies.Copy{Node: "a", ID: 1, State: copies.Current, Size: 1}
				c.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: copies.Spec{Copies: []copies.Copy{only}}})
			}
			c.Put(pv)
			c.Put(myClaim())
			c.Put(podWithClaim("a"))
			test(t, c)
		})
	}
}

func podWithClaim(node string) *corev1.Pod {
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "mine"}}
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"},
		Spec:   corev1.PodSpec{NodeName: node, Volumes: []corev1.Volume{{Name: "data", VolumeSource: source}}},
		Status: corev1.PodStatus{Phase: corev1.PodPending}}
}

// wantFirst matches the first finding about an object, and returns the whole diagnosis as text.
func wantFirst(t *testing.T, c *ct.Cluster, x diagnosis.Examiner, key fsm.Key, pattern string) string {
	t.Helper()
	x.View = c.Store.View()
	x.Now = time.Now()
	o, _ := x.View.Get(key)
	d := x.Examine(t.Context(), o)
	got := "no finding"
	if len(d.Findings) > 0 {
		f := d.Findings[0]
		got = fmt.Sprintf("%s: %s => %s $ %s", f.Severity, f.Reason(), f.Next, f.Command)
		if f.ResolvesItself != strings.HasPrefix(f.Next, "wait") {
			t.Errorf("ResolvesItself is %t for the next step %q", f.ResolvesItself, f.Next)
		}
	}
	if !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("%s (survey: %t): got %q, want %s", d.Object, x.Survey, got, pattern)
	}
	return display.Diagnosis(&d)
}

func wantHidden(t *testing.T, text string) {
	t.Helper()
	if strings.Contains(text, "secret") {
		t.Errorf("a tenant learns of another namespace:\n%s", text)
	}
}

func TestEveryDiagnosisShowsTheNodeThatHasTheData(t *testing.T) {
	const want = `^error: .*Unavailable.*node b has data.* \$ holt volume adopt v mine -n default --node b$`
	withVolume(t, filesMissing, dataOf("v", "secret-volume"), func(t *testing.T, c *ct.Cluster) {
		for _, key := range []fsm.Key{claimKey, volumeKey, podKey} {
			for _, x := range []diagnosis.Examiner{{}, {Survey: true}, {Survey: true, Live: true}} {
				wantFirst(t, c, x, key, want)
			}
		}
		wantHidden(t, wantFirst(t, c, diagnosis.Examiner{May: tenant}, podKey, want))
		wantFirst(t, c, diagnosis.Examiner{}, nodeKey("a"), "^error: is missing the files of volume v ")
		c.Put(podWithClaim(""))
		wantFirst(t, c, diagnosis.Examiner{}, podKey, want)
	})
}

func TestAVolumeWithoutFilesCanBeImported(t *testing.T) {
	withVolume(t, filesMissing, volumedata.Report{}, func(t *testing.T, c *ct.Cluster) {
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, claimKey, `^error: .*not mounted.* \$ holt volume import mine FILE -n default$`)
	})
}

func TestUnknownHealthIsNotAnError(t *testing.T) {
	withVolume(t, volumedata.Report{Restored: time.Now()}, volumedata.Report{}, func(t *testing.T, c *ct.Cluster) {
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, claimKey, "^warning: the volume is Unknown.* => wait")
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, nodeKey("a"), "^warning: has not checked its disk.* => wait")
	})
	withVolume(t, volumedata.Report{Problem: "secret: I/O error"}, volumedata.Report{Omitted: 7}, func(t *testing.T, c *ct.Cluster) {
		wantFirst(t, c, diagnosis.Examiner{}, claimKey, "^warning: the volume is Unknown.*I/O error")
		wantHidden(t, wantFirst(t, c, diagnosis.Examiner{May: tenant}, claimKey, "^warning: the volume is Unknown"))
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, nodeKey("a"), "^warning: cannot check its disk.*I/O error")
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, nodeKey("b"), "^warning: has unused data of 7 more volumes")
	})
}

func TestASurveyDoesNotSuggestReplacingDataThatIsInUse(t *testing.T) {
	withVolume(t, volumedata.Report{}, dataOf("v"), func(t *testing.T, c *ct.Cluster) {
		wantHidden(t, wantFirst(t, c, diagnosis.Examiner{May: tenant}, claimKey, "^warning: node b has another copy.* --replace$"))
		wantFirst(t, c, diagnosis.Examiner{}, nodeKey("b"), "^warning: has unclaimed data of volume v.* --replace$")
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, nodeKey("b"), `^warning: has unclaimed data of volume v.* \$ $`)
	})
}

func TestNamingAVolumeDoesNotLeadItsDataToTheClaim(t *testing.T) {
	for _, phase := range []corev1.PersistentVolumeClaimPhase{corev1.ClaimLost, corev1.ClaimPending} {
		c := reporting(t, volumedata.Report{}, dataOf("v"))
		claim := myClaim()
		claim.Status.Phase = phase
		c.Put(claim)
		wantFirst(t, c, diagnosis.Examiner{}, claimKey, `node b has data.* \$ holt volume adopt v db -n secret --node b$`)
		wantHidden(t, wantFirst(t, c, diagnosis.Examiner{May: tenant}, claimKey, `(volume v|does not exist) => .*holt volume list.* \$ $`))
	}
}

func TestDataReplacesTheVolumeThatItsClaimHasReceivedSince(t *testing.T) {
	c := reporting(t, volumedata.Report{}, dataOf("v"))
	former := myClaim()
	former.Namespace = "secret"
	former.Name = "db"
	former.Spec.VolumeName = "newer"
	c.Put(former)
	lost := myClaim()
	lost.Status.Phase = corev1.ClaimLost
	c.Put(lost)
	for _, key := range []fsm.Key{nodeKey("b"), claimKey} {
		wantFirst(t, c, diagnosis.Examiner{Survey: true}, key, `\$ holt volume adopt v db -n secret --node b --replace$`)
	}
}

func TestAVolumeWithAnUnfinishedImportIsNotHealthy(t *testing.T) {
	withVolume(t, volumedata.Report{}, volumedata.Report{}, func(t *testing.T, c *ct.Cluster) {
		claim := myClaim()
		claim.Annotations = map[string]string{transfer.IncompleteAnnotation: "true"}
		c.Put(claim)
		text := wantFirst(t, c, diagnosis.Examiner{}, claimKey, "^warning: an import has not finished")
		if strings.Contains(text, "Healthy") {
			t.Error(text)
		}
	})
}

func TestAHeldClaimShowsItsCommand(t *testing.T) {
	for pattern, report := range map[string]volumedata.Report{
		`^error: .*node b has data.* \$ holt volume adopt pvc-1 mine -n default --node b$`: dataOf("pvc-1"),
		"^warning: .*after the restore => wait":                                            {Restored: time.Now()},
	} {
		c := reporting(t, volumedata.Report{}, report)
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine", UID: "1"}}
		claim.Spec.StorageClassName = new("local-path")
		c.Put(claim)
		c.Put(podWithClaim(""))
		wantFirst(t, c, diagnosis.Examiner{}, claimKey, pattern)
		wantFirst(t, c, diagnosis.Examiner{}, podKey, pattern)
	}
}

func TestOlderDataIsNotOfferedForAdoption(t *testing.T) {
	stale := dataOf("stale")
	stale.Data[0].Unclaimed = time.Now().Add(-time.Hour)
	deleted := dataOf("real")
	deleted.Data[0].Deleted = time.Now()
	c := reporting(t, stale, deleted)
	wantFirst(t, c, diagnosis.Examiner{Survey: true}, nodeKey("a"), `OLDER.*unclaimed since.* \$ holt volume list$`)
	if text := wantFirst(t, c, diagnosis.Examiner{}, nodeKey("b"), ""); !strings.Contains(text, "volume real is used last of 2") {
		t.Error(text)
	}
}

func TestAClaimOfAHalfRestoredNamespace(t *testing.T) {
	c := ct.New(t)
	claim := myClaim()
	claim.Annotations = map[string]string{transfer.IncompleteAnnotation: "true"}
	c.Put(claim)
	journal := restorejournal.Journal{ID: "a", Point: "b", Stage: restorejournal.Volumes, From: "default"}
	c.Create(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: restorejournal.ConfigMap,
		Annotations: map[string]string{restorejournal.Annotation: journal.Encode()}}})
	wantFirst(t, c, diagnosis.Examiner{}, claimKey, `its namespace is half restored.*\$ holt namespace restore default$`)
}
