package persistentvolume_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

type (
	claim  = corev1.PersistentVolumeClaim
	volume = corev1.PersistentVolume
)

// fixture is a cluster with the controller.
type fixture struct {
	*testing.T
	*ct.Cluster
	loop *ct.Loop
}

func newFixture(t *testing.T) *fixture {
	c := ct.New(t)
	c.Now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	return &fixture{t, c, c.Loop(persistentvolume.New())}
}

func (f *fixture) settle() {
	f.Helper()
	f.Settle(nil, f.loop)
	f.Idle(f.loop)
}

func sizeOf(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
}

func newVolume(name, size string, change ...func(*volume)) *volume {
	pv := &volume{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"name": name}},
		Spec: corev1.PersistentVolumeSpec{Capacity: sizeOf(size), AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/" + name}}}}
	for _, f := range change {
		f(pv)
	}
	return pv
}

func newClaim(name, size string, change ...func(*claim)) *claim {
	none := ""
	c := &claim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &none,
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources:   corev1.VolumeResourceRequirements{Requests: sizeOf(size)}}}
	for _, f := range change {
		f(c)
	}
	return c
}

func ofClass(name string) func(*claim) { return func(c *claim) { c.Spec.StorageClassName = &name } }

func classed(name string) func(*volume) { return func(pv *volume) { pv.Spec.StorageClassName = name } }

func modes(m ...corev1.PersistentVolumeAccessMode) func(*volume) {
	return func(pv *volume) { pv.Spec.AccessModes = m }
}

func policy(p corev1.PersistentVolumeReclaimPolicy) func(*volume) {
	return func(pv *volume) { pv.Spec.PersistentVolumeReclaimPolicy = p }
}

// state says how the claims and volumes stand, one word each.
func (f *fixture) state() string {
	var words []string
	for _, c := range ct.List[*claim](f.Cluster) {
		words = append(words, fmt.Sprintf("%s=%s:%s", c.Name, c.Status.Phase, c.Spec.VolumeName))
	}
	for _, pv := range ct.List[*volume](f.Cluster) {
		to := ""
		if ref := pv.Spec.ClaimRef; ref != nil {
			to = ref.Name
		}
		words = append(words, fmt.Sprintf("%s=%s:%s", pv.Name, pv.Status.Phase, to))
	}
	return strings.Join(words, " ")
}

func (f *fixture) expect(want string) {
	f.Helper()
	f.settle()
	if got := f.state(); got != want {
		f.Fatalf("the state is\n%s\nwant\n%s\nevents: %v", got, want, f.events())
	}
}

func (f *fixture) events() []string {
	var all []string
	for _, e := range ct.List[*corev1.Event](f.Cluster) {
		all = append(all, fmt.Sprintf("%s %s: %s", e.InvolvedObject.Name, e.Reason, e.Message))
	}
	return all
}

func (f *fixture) told(want string) {
	f.Helper()
	for _, e := range f.events() {
		if strings.HasPrefix(e, want) {
			return
		}
	}
	f.Errorf("nobody was told %q, but %q", want, f.events())
}

func TestAClaimGetsTheVolumeThatFitsBest(t *testing.T) {
	block := corev1.PersistentVolumeBlock
	for name, test := range map[string]struct {
		claim   *claim
		volumes []*volume
		want    string // the volume
	}{
		"the smallest that is large enough": {newClaim("c", "2Gi"), []*volume{newVolume("a", "1Gi"), newVolume("b", "5Gi"), newVolume("d", "2Gi")}, "d"},
		"none is large enough":              {newClaim("c", "9Gi"), []*volume{newVolume("a", "1Gi")}, ""},
		"its class":                         {newClaim("c", "1Gi", ofClass("slow")), []*volume{newVolume("a", "1Gi"), newVolume("b", "1Gi", classed("slow"))}, "b"},
		"its access modes": {newClaim("c", "1Gi"), []*volume{newVolume("a", "1Gi", modes(corev1.ReadOnlyMany)),
			newVolume("b", "1Gi", modes(corev1.ReadOnlyMany, corev1.ReadWriteOnce))}, "b"},
		"few access modes rather than little size": {newClaim("c", "1Gi"), []*volume{
			newVolume("a", "1Gi", modes(corev1.ReadWriteOnce, corev1.ReadWriteMany)), newVolume("b", "2Gi")}, "b"},
		"its mode": {newClaim("c", "1Gi"), []*volume{newVolume("a", "1Gi", func(pv *volume) { pv.Spec.VolumeMode = &block })}, ""},
		"its selector": {newClaim("c", "1Gi", func(c *claim) {
			c.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"name": "b"}}
		}), []*volume{newVolume("a", "1Gi"), newVolume("b", "4Gi")}, "b"},
		"what is reserved for it, before all": {newClaim("c", "1Gi"), []*volume{newVolume("a", "1Gi"), newVolume("b", "4Gi", func(pv *volume) {
			pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "c"}
		})}, "b"},
		"not what is reserved for others": {newClaim("c", "1Gi"), []*volume{newVolume("a", "1Gi", func(pv *volume) {
			pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "other"}
		})}, ""},
		"what it names": {newClaim("c", "1Gi", func(c *claim) { c.Spec.VolumeName = "b" }), []*volume{newVolume("a", "1Gi"), newVolume("b", "9Gi")}, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for _, pv := range test.volumes {
				f.Create(pv)
			}
			f.settle()
			f.Create(test.claim)
			f.settle()
			c := ct.Get[*claim](f.Cluster, "c")
			if c.Spec.VolumeName != test.want || (c.Status.Phase == corev1.ClaimBound) != (test.want != "") {
				t.Fatalf("the claim is %s to %q, want %q; %s", c.Status.Phase, c.Spec.VolumeName, test.want, f.state())
			}
			if test.want == "" {
				return
			}
			pv := ct.Get[*volume](f.Cluster, test.want)
			if pv.Status.Phase != corev1.VolumeBound || pv.Spec.ClaimRef.UID != c.UID || c.Status.Capacity.Storage().Cmp(*pv.Spec.Capacity.Storage()) != 0 {
				t.Errorf("claim %+v, volume %+v", c.Status, pv)
			}
		})
	}
}

func TestAClaimThatNamesAVolumeWaitsForIt(t *testing.T) {
	f := newFixture(t)
	f.Create(newClaim("c", "2Gi", func(c *claim) { c.Spec.VolumeName = "v" }))
	f.expect("c=Pending:v")
	f.Create(newVolume("v", "1Gi"))
	f.expect("c=Pending:v v=Available:")
	f.told(`c VolumeMismatch: Cannot bind to requested volume "v": requested PV is too small`)
	f.Remove(ct.Get[*volume](f.Cluster, "v"))
	f.Create(newVolume("v", "3Gi", func(pv *volume) {
		pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "other", UID: "1"}
	}))
	f.expect("c=Pending:v v=Released:other")
	f.told(`c FailedBinding: volume "v" already bound to a different claim.`)
}

func TestWhatBecomesOfAVolumeWhoseClaimIsGone(t *testing.T) {
	for _, test := range []struct {
		policy corev1.PersistentVolumeReclaimPolicy
		phase  corev1.PersistentVolumePhase
		told   string
	}{
		{corev1.PersistentVolumeReclaimRetain, corev1.VolumeReleased, ""},
		{corev1.PersistentVolumeReclaimRecycle, corev1.VolumeFailed, "v VolumeFailedRecycle: Holt does not recycle volumes. " +
			"Remove the volume's files and its spec.claimRef to use it again, and set its reclaim policy to Retain"},
		{corev1.PersistentVolumeReclaimDelete, corev1.VolumeFailed, "v VolumeFailedDelete: error getting deleter volume plugin"},
	} {
		t.Run(string(test.policy), func(t *testing.T) {
			f := newFixture(t)
			f.Create(newVolume("v", "1Gi", policy(test.policy)), newClaim("c", "1Gi"))
			f.expect("c=Bound:v v=Bound:c")
			f.Remove(ct.Get[*claim](f.Cluster, "c"))
			f.expect(fmt.Sprintf("v=%s:c", test.phase))
			if test.told != "" {
				f.told(test.told)
			}
			// Nobody gets it, not even a claim of the same name.
			f.Create(newClaim("c", "1Gi"))
			f.expect(fmt.Sprintf("c=Pending: v=%s:c", test.phase))
		})
	}
}

func TestAClaimIsLostWithItsVolume(t *testing.T) {
	f := newFixture(t)
	f.Create(newVolume("v", "1Gi"), newClaim("c", "1Gi"))
	f.expect("c=Bound:v v=Bound:c")
	f.Remove(ct.Get[*volume](f.Cluster, "v"))
	f.expect("c=Lost:v")
	f.told("c ClaimLost: Bound claim has lost its PersistentVolume. Data on the volume is lost!")
}

func TestAVolumeWhoseClaimIsBoundElsewhereIsFreeAgain(t *testing.T) {
	f := newFixture(t)
	f.Create(newVolume("v", "1Gi"), newClaim("c", "1Gi"))
	f.expect("c=Bound:v v=Bound:c")
	c := ct.Get[*claim](f.Cluster, "c")
	f.Create(newVolume("w", "1Gi", func(pv *volume) {
		pv.Spec.ClaimRef = volumeutil.Reference(c)
		pv.Annotations = map[string]string{volumeutil.BoundByController: "yes"}
	}))
	f.expect("c=Bound:v v=Bound:c w=Available:")
}

func TestTwoClaimsNeverGetOneVolume(t *testing.T) {
	f := newFixture(t)
	f.Create(newVolume("v", "1Gi"), newClaim("a", "1Gi"), newClaim("b", "1Gi"))
	f.settle()
	if got := f.state(); got != "a=Bound:v b=Pending: v=Bound:a" && got != "a=Pending: b=Bound:v v=Bound:b" {
		t.Error(got)
	}
	f.told("b FailedBinding: no persistent volumes available for this claim and no storage class is set")
}

func TestAClaimOfNoClassTakesTheDefaultOfLater(t *testing.T) {
	f := newFixture(t)
	f.Create(newClaim("c", "1Gi", func(c *claim) { c.Spec.StorageClassName = nil }))
	f.expect("c=Pending:")
	f.Create(localClass("std"))
	f.expect("c=Pending:")
	if class := ct.Get[*claim](f.Cluster, "c").Spec.StorageClassName; class == nil || *class != "std" {
		t.Errorf("the class is %v", class)
	}
}

func TestAnOutsideProvisionerIsAsked(t *testing.T) {
	f := newFixture(t)
	now := storagev1.VolumeBindingImmediate
	f.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "far"}, Provisioner: "example.org/far", VolumeBindingMode: &now},
		newClaim("c", "1Gi", ofClass("far")), newClaim("d", "1Gi", ofClass("none")))
	f.expect("c=Pending: d=Pending:")
	if by := ct.Get[*claim](f.Cluster, "c").Annotations[volumeutil.StorageProvisioner]; by != "example.org/far" {
		t.Errorf("%q is asked", by)
	}
	f.told("c ExternalProvisioning: Waiting for a volume to be created either by the external provisioner 'example.org/far'")
	f.told(`d ProvisioningFailed: storageclass.storage.k8s.io "none" not found`)
	c := ct.Get[*claim](f.Cluster, "c")
	f.Create(newVolume("v", "1Gi", classed("far"), func(pv *volume) {
		pv.Spec.ClaimRef = volumeutil.Reference(c)
		pv.Annotations = map[string]string{localvolume.ProvisionedBy: "example.org/far"}
	}))
	f.expect("c=Bound:v d=Pending: v=Bound:c")
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.expect("d=Pending: v=Released:c")
}
