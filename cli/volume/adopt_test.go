package volume

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAdoptionsCanBeInterruptedAfterEachWrite(t *testing.T) {
	testkit.Slow(t)
	api := startServer(t)
	for _, class := range []string{"local", "sized", "replicated"} {
		holders := []string{"a"}
		if class == "replicated" {
			holders = append(holders, "b")
		}
		finished := false
		for lastWrite := 1; !finished && !t.Failed(); lastWrite++ {
			t.Run(fmt.Sprint(class, " ", lastWrite), func(t *testing.T) {
				s := newScene(t, api)
				other := s.useOther()
				s.decorateClaim()
				for _, node := range holders {
					s.report(node, trashed(s.data(class)))
				}
				command := s.row(volumedata.Trashed).Command
				s.locked(func() { s.lastWrite = lastWrite })
				finished = s.adopt(Adoption{Replace: true}) == nil
				s.locked(func() { s.lastWrite = 0 })
				s.follow(command)
				s.wantBound(holders...)
				s.wantDecorated()
				s.wantPolicy(s.name, corev1.PersistentVolumeReclaimDelete)
				s.wantPolicy(other, corev1.PersistentVolumeReclaimRetain)
			})
		}
	}
}

func TestTheChoiceOfData(t *testing.T) {
	testkit.Slow(t)
	tests := map[string]func(*scene){
		"no data": func(s *scene) { s.wantRejected(s.adopt(Adoption{}), "no node reports data") },
		"a node that is not Ready": func(s *scene) {
			s.report("a", s.data("local"))
			s.locked(func() { s.down = "a" })
			s.wantRejected(s.adopt(Adoption{}), "not Ready")
		},
		"a pod on a node that was renamed": func(s *scene) {
			s.use(s.data("local"), "a")
			s.report("b", s.data("local"))
			s.locked(func() { s.down = "a" })
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: s.name, Name: "x-0"}, Spec: corev1.PodSpec{NodeName: "a",
				Containers: []corev1.Container{{Name: "c", Image: "x"}}, Volumes: []corev1.Volume{{Name: "d", VolumeSource: source}}}}
			testkit.Await(s.t, "the pod is created", func() bool { return s.real.Create(s.context(), pods, pod) == nil })
			s.follow(s.row(copies.Unavailable).Command)
			if !strings.Contains(s.notes.String(), "kubectl delete node a") {
				s.t.Errorf("got the notes %q", &s.notes)
			}
		},
		"data of another kind": func(s *scene) {
			s.use(s.data("sized"), "a")
			s.lose("a")
			s.report("b", s.data("local"))
			s.wantRejected(s.adopt(Adoption{}), "no node reports data")
		},
		"data without a label is retained": func(s *scene) {
			data := s.data("local")
			data.Label = volumedata.Label{}
			s.use(data, "a")
			s.wantPolicy(s.name, corev1.PersistentVolumeReclaimRetain)
		},
		"a volume snapshot on a renamed node": func(s *scene) {
			record := &copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: s.name}, Spec: copies.Spec{Snapshot: true, FSType: "ext4",
				Request: dataSize, Capacity: dataSize, Copies: []copies.Copy{{Node: "old", ID: 1, State: copies.Current, Size: dataSize}}}}
			testkit.Must(s.t, s.real.Create(s.context(), copies.Resource, record))
			_, err := s.List(s.context(), "old")
			if !strings.Contains(s.notes.String(), "delete its VolumeSnapshot") {
				s.t.Errorf("got the error %v and the notes %q", err, &s.notes)
			}
			s.report("a", s.data("sized"))
			s.follow(s.row(volumedata.Unclaimed).Command)
			if v := s.stored(s.name); v.pv != nil || !v.snapshot() || v.node() != "a" {
				s.t.Errorf("got %+v and %+v", v.pv, v.record)
			}
		},
	}
	for _, class := range []string{"local", "sized"} {
		tests["two candidates, "+class] = func(s *scene) {
			s.report("a", s.data(class))
			s.report("b", s.data(class))
			s.wantRejected(s.adopt(Adoption{}), "choose one with --node")
			s.wantRejected(s.adopt(Adoption{Node: "c"}), "node c reports no data")
			testkit.Must(s.t, s.adopt(Adoption{Node: "b"}))
			s.wantBound("b")
		}
		tests["moved since the backup, "+class] = func(s *scene) {
			s.use(s.data(class), "a")
			before := s.boundClaim().UID
			s.lose("a")
			s.report("b", s.data(class))
			s.follow(s.row(copies.Unavailable).Command)
			s.wantBound("b")
			if s.boundClaim().UID != before {
				s.t.Error("the claim was created again")
			}
		}
		tests["moved since the backup, with an old copy, "+class] = func(s *scene) {
			s.misplace(class)
			s.wantRejected(s.reportLeftovers(s.context(), "b"), "node b still has the data of")
			s.follow(s.row(copies.Unavailable).Command)
			s.wantBound("b")
			s.row(copies.Healthy)
		}
		tests["the old copy on purpose, "+class] = func(s *scene) {
			s.misplace(class)
			s.wantRejected(s.adopt(Adoption{Node: "a"}), "last used on node b")
			testkit.Must(s.t, s.adopt(Adoption{Node: "a", Replace: true}))
			s.wantBound("a")
			s.row(copies.Healthy)
		}
		tests["a second copy, "+class] = func(s *scene) {
			s.use(s.data(class), "a")
			s.report("b", trashed(s.data(class)))
			s.wantRejected(s.adopt(Adoption{Node: "b"}), "pass --replace")
			testkit.Must(s.t, s.adopt(Adoption{Replace: true}))
			s.wantBound("a")
			s.locked(func() { s.down = "a" })
			s.wantRejected(s.adopt(Adoption{}), "may be older")
			s.locked(func() { s.down = "" })
			s.follow(s.row(volumedata.Trashed).Command)
			s.wantBound("b")
		}
		tests["retained, "+class] = func(s *scene) {
			s.use(s.data(class), "a")
			s.release()
			s.follow(s.row(copies.Healthy).Command)
			s.wantBound("a")
			s.wantPolicy(s.name, corev1.PersistentVolumeReclaimRetain)
		}
	}
	runScenes(t, tests)
}

// misplace creates a volume as a restore leaves it: it points to an old copy on node a, and was last used on node b.
func (s *scene) misplace(class string) {
	s.use(s.data(class), "a")
	s.report("b", s.data(class))
	testkit.Await(s.t, "the volume is marked", func() bool {
		v := s.stored(s.name)
		if v.record != nil {
			metav1.SetMetaDataAnnotation(&v.record.ObjectMeta, volumedata.LastUsedOnAnnotation, "b")
			return s.real.Update(s.context(), copies.Resource, v.record, "") == nil
		}
		v.pv.Annotations[volumedata.LastUsedOnAnnotation] = "b"
		return s.real.Update(s.context(), volumes, v.pv, "") == nil
	})
}

// limitClaims gives the scene's namespace a quota, and waits until it has counted the claims.
func (s *scene) limitClaims(count string) {
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: s.name, Name: "claims"},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourcePersistentVolumeClaims: resource.MustParse(count)}}}
	testkit.Must(s.t, s.real.Create(s.context(), quotas, quota))
	testkit.Await(s.t, "the quota has a status", func() bool {
		testkit.Must(s.t, s.real.Get(s.context(), quotas, s.name, "claims", quota))
		return len(quota.Status.Used) > 0
	})
}

func TestTheClaimOfAnAdoption(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"Pending, and larger than the data": func(s *scene) {
			s.report("a", s.data("sized"))
			s.pendingClaim(func(c *corev1.PersistentVolumeClaimSpec) { c.Resources.Requests = storage(2 * dataSize) })
			testkit.Must(s.t, s.adopt(Adoption{}))
			s.wantBound("a")
			if spec := s.stored(s.name).record.Spec; spec.Request != 2*dataSize || spec.Capacity != dataSize {
				s.t.Errorf("got %+v", spec)
			}
		},
		"shared": func(s *scene) {
			s.report("a", s.data("local"))
			s.pendingClaim(func(c *corev1.PersistentVolumeClaimSpec) { c.AccessModes[0] = corev1.ReadWriteMany })
			s.wantRejected(s.adopt(Adoption{}), "ReadWriteOnce")
		},
		"another volume mode": func(s *scene) {
			s.report("a", s.data("sized"))
			s.pendingClaim(func(c *corev1.PersistentVolumeClaimSpec) { c.VolumeMode = new(corev1.PersistentVolumeBlock) })
			s.wantRejected(s.adopt(Adoption{}), "volumeMode Block")
		},
		"bound to other data": func(s *scene) {
			s.useOther()
			s.report("a", s.data("local"))
			s.wantRejected(s.adopt(Adoption{}), "pass --replace")
		},
		"naming the volume of another claim": func(s *scene) {
			victim := newScene(s.t, s.real)
			victim.use(victim.data("local"), "c")
			s.pendingClaim(func(c *corev1.PersistentVolumeClaimSpec) { c.VolumeName = victim.name })
			s.wantRejected(s.adopt(Adoption{Volume: victim.name}), "belongs to PVC "+victim.name+"/data")
			s.report("a", s.data("local"))
			testkit.Must(s.t, s.adopt(Adoption{Replace: true}))
			s.wantBound("a")
			s.wantPolicy(victim.name, corev1.PersistentVolumeReclaimDelete)
		},
		"no namespace": func(s *scene) {
			s.report("a", s.data("local"))
			s.wantRejected(s.Adopt(s.context(), Adoption{Volume: s.name, Namespace: "absent", Claim: "data"}), "kubectl create namespace absent")
		},
		"a quota without room": func(s *scene) {
			s.report("a", trashed(s.data("sized")))
			s.limitClaims("0")
			s.wantRejected(s.adopt(Adoption{}), "exceeded quota")
		},
		"a quota with room for only the replaced claim": func(s *scene) {
			s.useOther()
			s.limitClaims("1")
			s.report("a", s.data("local"))
			testkit.Must(s.t, s.adopt(Adoption{Replace: true}))
			s.wantBound("a")
		},
		"a LimitRange that is newer than the claim": func(s *scene) {
			s.useOther()
			limit := corev1.LimitRangeItem{Type: corev1.LimitTypePersistentVolumeClaim, Max: storage(dataSize / 2)}
			testkit.Must(s.t, s.real.Create(s.context(), corev1.SchemeGroupVersion.WithResource("limitranges"), &corev1.LimitRange{
				ObjectMeta: metav1.ObjectMeta{Namespace: s.name, Name: "small"}, Spec: corev1.LimitRangeSpec{Limits: []corev1.LimitRangeItem{limit}}}))
			s.report("a", s.data("local"))
			s.wantRejected(s.adopt(Adoption{Replace: true}), "could not be created again")
		},
		"the data of an unfinished import": func(s *scene) {
			data := trashed(s.data("local"))
			data.Incomplete = true
			s.report("a", data)
			testkit.Must(s.t, s.adopt(Adoption{}))
			if got := s.boundClaim().Annotations; got[transfer.IncompleteAnnotation] == "" {
				s.t.Errorf("pods can use the claim, whose annotations are %v", got)
			}
			if row := s.row(copies.Unavailable); !strings.Contains(row.Next, "holt volume import") || row.Command != "" {
				s.t.Errorf("got %+v", row)
			}
			s.release()
			s.follow(s.row(copies.Unavailable).Command)
		},
		"not an administrator": func(s *scene) {
			s.report("a", s.data("local"))
			s.locked(func() { s.denied = true })
			err := s.adopt(Adoption{})
			s.wantRejected(err, "forbidden")
			if !apierrors.IsForbidden(err) {
				s.t.Errorf("package cli cannot explain %#v", err)
			}
		},
	})
}

func TestAdoptingReplicas(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"a pair, of which the first was never synced": func(s *scene) {
			blank := s.data("replicated")
			blank.Image = &volumedata.Image{ID: 7, Size: dataSize, Replica: true}
			s.report("a", blank)
			s.report("b", s.data("replicated"))
			s.follow(s.row(volumedata.Unclaimed).Command)
			s.wantBound("a", "b")
			spec := s.stored(s.name).record.Spec
			if !spec.Mirror.Restored || spec.Mirror.LossAccepted || spec.FSType != "ext4" || spec.Capacity != dataSize || spec.On("a").ID <= 7 {
				s.t.Errorf("got %+v with %+v", spec, spec.Mirror)
			}
		},
		"a survivor keeps being the primary": func(s *scene) {
			s.use(s.data("replicated"), "a", "b")
			testkit.Must(s.t, Cluster{API: s.real}.change(s.context(), s.name, func(spec *copies.Spec) error {
				spec.Mirror.InUse = true
				return nil
			}))
			before := s.stored(s.name).record.Spec.Mirror
			s.lose("b")
			s.report("c", s.data("replicated"))
			s.follow(s.row(volumedata.Unclaimed).Command)
			s.wantBound("a", "c")
			after := s.stored(s.name).record.Spec.Mirror
			if after.Primary != "a" || !after.InUse || !after.Restored || after.Secret == before.Secret {
				s.t.Errorf("got %+v after %+v", after, before)
			}
		},
		"three": func(s *scene) {
			for _, node := range []string{"a", "b", "c"} {
				s.report(node, s.data("replicated"))
			}
			s.wantRejected(s.adopt(Adoption{}), "remove all but two")
			discarded := s.data("replicated")
			discarded.Deleted = time.Now()
			s.report("a", discarded)
			testkit.Must(s.t, s.adopt(Adoption{}))
			s.wantBound("b", "c")
		},
		"one of two is down": func(s *scene) {
			s.report("a", s.data("replicated"))
			s.report("b", s.data("replicated"))
			s.locked(func() { s.down = "b" })
			s.wantRejected(s.adopt(Adoption{}), "--node and --accept-loss")
		},
		"a single one": func(s *scene) {
			s.report("b", s.data("replicated"))
			s.wantRejected(s.adopt(Adoption{}), "--accept-loss")
			testkit.Must(s.t, s.adopt(Adoption{AcceptLoss: true}))
			s.wantBound("a", "b")
			spec := s.stored(s.name).record.Spec
			if !spec.Leads("b") || !spec.Mirror.LossAccepted || spec.Mirror.Restored || spec.On("a").State != copies.Stale || spec.On("b").ID <= 2 {
				s.t.Errorf("got %+v with %+v", spec, spec.Mirror)
			}
		},
		"the standby has no data": func(s *scene) {
			s.report("a", s.data("replicated"))
			s.report("b", s.data("replicated"))
			single := Adoption{Node: "a", AcceptLoss: true}
			s.locked(func() { s.reports["c"] = volumedata.Report{Problem: "I/O error"} })
			s.wantRejected(s.adopt(single), "needs a second node")
			s.locked(func() { delete(s.reports, "c") })
			s.wantRejected(s.adopt(single), "needs a second node")
			s.report("c")
			testkit.Must(s.t, s.adopt(single))
			s.wantBound("a", "c")
			if !slices.Equal(s.asked, []string{"a/keep"}) {
				s.t.Errorf("the agents were asked for %v", s.asked)
			}
		},
		"the standby is not across a public network without WireGuard": func(s *scene) {
			s.report("a", s.data("replicated"))
			s.locked(func() { s.public = true })
			s.wantRejected(s.adopt(Adoption{AcceptLoss: true}), "across a public network unencrypted")
		},
		"the standby has no damaged copy": func(s *scene) {
			s.use(s.data("replicated"), "a", "b")
			testkit.Must(s.t, Cluster{API: s.real}.change(s.context(), s.name, func(spec *copies.Spec) error {
				spec.On("a").Failed = true
				return nil
			}))
			s.lose("b")
			s.report("c", s.data("replicated"))
			testkit.Must(s.t, s.adopt(Adoption{AcceptLoss: true}))
			s.wantBound("b", "c")
		},
	})
}
