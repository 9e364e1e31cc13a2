package volume

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

// refill prepares an import into the claim "data", and reports whether that has replaced the claim.
func (s *scene) refill(o Import) (replaced bool, err error) {
	old := s.boundClaim()
	claim, err := s.replaceIfLost(s.context(), old, &o)
	if err != nil {
		return false, err
	}
	if claim.UID != old.UID && claim.Annotations[transfer.IncompleteAnnotation] == "" {
		s.t.Error("pods can start on the new volume")
	}
	return claim.UID != old.UID, nil
}

func (s *scene) wantRefill(o Import, want bool) {
	s.t.Helper()
	if replaced, err := s.refill(o); replaced != want || err != nil {
		s.t.Errorf("got %t and %v, want %t", replaced, err, want)
	}
}

func TestARefillCanBeInterruptedAfterEachWrite(t *testing.T) {
	testkit.Slow(t)
	api := startServer(t)
	finished := false
	for lastWrite := 1; !finished && !t.Failed(); lastWrite++ {
		s := newScene(t, api)
		s.use(s.data("local"), "a")
		s.decorateClaim()
		old := s.boundClaim()
		s.lose("a")
		s.locked(func() { s.lastWrite = lastWrite })
		_, err := s.refill(Import{})
		finished = err == nil
		s.locked(func() { s.lastWrite = 0 })
		testkit.Await(t, "the claim is not being deleted", func() bool {
			claim, err := s.findClaim(s.context(), s.name, "data")
			return err == nil && (claim == nil || claim.DeletionTimestamp == nil)
		})

		claim, err := s.claimToFill(s.context(), s.name, "data")
		testkit.Must(t, err)
		claim, err = s.replaceIfLost(s.context(), claim, &Import{})
		testkit.Must(t, err)
		if claim.UID == "" || claim.UID == old.UID || claim.Annotations[transfer.IncompleteAnnotation] == "" {
			t.Errorf("after write %d, got %+v", lastWrite, claim)
		}
		s.wantDecorated()
	}
}

func TestRefill(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"only a lost volume": func(s *scene) {
			s.use(s.data("local"), "a")
			s.locked(func() { s.down = "a" })
			s.wantRefill(Import{Overwrite: true, Node: "b"}, false)
			s.locked(func() { s.down = "" })
			s.locked(func() { clear(s.reports) })
			s.wantRefill(Import{Overwrite: true}, false)
			s.lose("a")
			s.wantRefill(Import{}, true)
		},
		"a volume that follows its pod": func(s *scene) {
			s.use(s.data("local"), "a")
			s.lose("a")
			s.wantRefill(Import{Overwrite: true, followsPod: true}, true)
			claim, err := s.claim(s.context(), s.name, "data")
			testkit.Must(s.t, err)
			if node, isPinned := claim.Annotations[selectednode.Annotation]; isPinned {
				s.t.Errorf("the new claim is pinned to node %q", node)
			}
		},
		"a misplaced volume with an old copy": func(s *scene) {
			s.misplace("local")
			_, err := s.refill(Import{Overwrite: true})
			s.wantRejected(err, "has two copies")
			s.lose("a")
			s.wantRefill(Import{Overwrite: true}, true)
		},
		"a user who cannot list nodes": func(s *scene) {
			s.use(s.data("local"), "a")
			s.locked(func() { s.denied = true })
			s.wantRefill(Import{}, false)
			testkit.Must(s.t, s.checkDisks(s.context(), s.stored(s.name), "b"))
		},
		"data may be elsewhere": func(s *scene) {
			s.use(s.data("sized"), "a")
			s.lose("a")
			s.locked(func() { s.reports["b"] = volumedata.Report{Restored: time.Now()} })
			_, err := s.refill(Import{Overwrite: true})
			s.wantRejected(err, "have not checked their disks")
			s.report("b", s.data("sized"))
			_, err = s.refill(Import{})
			s.wantRejected(err, "holt volume adopt")
			s.wantRefill(Import{Overwrite: true}, true)
		},
		"a class of another provisioner": func(s *scene) {
			data := s.data("local")
			data.Class = "other"
			s.use(data, "a")
			s.lose("a")
			_, err := s.refill(Import{})
			s.wantRejected(err, "import into a new PVC")
		},
		"a StatefulSet is waiting": func(s *scene) {
			s.use(s.data("local"), "a")
			s.lose("a")
			owner := metav1.OwnerReference{APIVersion: "example.com/v1", Kind: "StatefulSet", Name: "db", UID: "1", Controller: new(true)}
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
			pod := &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: s.name, Name: "db-0", OwnerReferences: []metav1.OwnerReference{owner}},
				Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "db", Image: "db"}},
					Volumes: []corev1.Volume{{Name: "data", VolumeSource: source}}},
			}
			testkit.Await(s.t, "the namespace accepts pods", func() bool { return s.real.Create(s.context(), pods, pod) == nil })
			_, err := s.refill(Import{})
			s.wantRejected(err, "kubectl scale statefulset/db")
			s.wantRejected(err, `"whenScaled": "Retain"`) // its policy cannot be read
		},
	})
}
