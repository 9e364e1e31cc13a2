package volume

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func agree(string) error { return nil }

// decline returns the plan as an error.
func decline(plan string) error { return errors.New(plan) }

func (s *scene) wantAsked(want ...string) {
	s.t.Helper()
	s.locked(func() {
		if !slices.Equal(s.asked, want) {
			s.t.Errorf("the agents were asked for %v, want %v", s.asked, want)
		}
	})
}

func (s *scene) awaitDeletion() {
	testkit.Await(s.t, "the volume is deleted", func() bool {
		v := s.stored(s.name)
		return v.pv == nil && v.record == nil
	})
}

// interruptAdoption leaves a local volume whose claim has not been created.
func (s *scene) interruptAdoption() {
	s.report("a", s.data("local"))
	s.locked(func() { s.lastWrite = 2 })
	if s.adopt(Adoption{}) == nil {
		s.t.Fatal("the adoption has finished")
	}
	s.locked(func() { s.lastWrite = 0 })
	s.report("a")
	testkit.Await(s.t, "the volume is Available", func() bool { return s.stored(s.name).pv.Status.Phase == corev1.VolumeAvailable })
}

func TestDiscard(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"unused data": func(s *scene) {
			s.wantRejected(s.Discard(s.context(), s.name, "", agree), "no unused data")
			s.report("a", s.data("local"))
			s.report("b", s.data("local"))
			s.wantRejected(s.Discard(s.context(), s.name, "b", decline), "moves to the trash:\n  "+s.name+" on node b")
			testkit.Must(s.t, s.Discard(s.context(), s.name, "b", agree))
			s.wantAsked("b/discard")
		},
		"a volume in use": func(s *scene) {
			s.use(s.data("sized"), "a")
			s.wantRejected(s.Discard(s.context(), s.name, "", agree), "delete that PVC first")
			s.lose("a")
			s.report("b", s.data("sized"))
			s.wantRejected(s.Discard(s.context(), s.name, "", decline), "may be its only data")
		},
		"a retained volume": func(s *scene) {
			s.use(s.data("replicated"), "a", "b")
			s.release()
			s.wantRejected(s.Discard(s.context(), s.name, "a", agree), "omit --node")
			testkit.Must(s.t, s.Discard(s.context(), s.name, "", agree))
			s.awaitDeletion()
		},
		"a retained volume without files": func(s *scene) {
			s.use(s.data("local"), "a")
			s.release()
			s.lose("a")
			s.wantRejected(s.Discard(s.context(), s.name, "", decline), "nothing goes to the trash")
			s.report("b", s.data("local"))
			s.wantRejected(s.Discard(s.context(), s.name, "a", decline), "does not discard the volume's data on node b")
		},
		"an interrupted adoption": func(s *scene) {
			s.interruptAdoption()
			testkit.Must(s.t, s.Discard(s.context(), s.name, "", agree))
			s.awaitDeletion()
		},
	})
}

func TestTrash(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"the setting": func(s *scene) {
			wantKeep := func(want string) {
				trash, err := s.Trash(s.context())
				if err != nil || trash.Keep != want || trash.On != (want != "") || trash.Volumes == nil {
					s.t.Errorf("got %+v and %v, want %q", trash, err, want)
				}
			}
			wantKeep("24h0m0s")
			testkit.Must(s.t, s.TurnTrashOn(s.context(), time.Hour))
			wantKeep("1h0m0s")
			for range 2 {
				testkit.Must(s.t, s.TurnTrashOff(s.context()))
			}
			wantKeep("")
			s.report("a", s.data("local"))
			if err := s.Discard(s.context(), s.name, "", decline); !strings.Contains(err.Error(), "this erases") {
				s.t.Errorf("the plan is %q", err)
			}
		},
		"emptying spares what a restored volume refers to": func(s *scene) {
			s.use(s.data("local"), "a")
			s.lose("a")
			s.report("b", trashed(s.data("local")))
			testkit.Must(s.t, s.EmptyTrash(s.context(), "", "", agree))
			s.wantAsked()

			discarded := trashed(s.data("local"))
			discarded.Discarded = true
			s.report("b", discarded)
			testkit.Must(s.t, s.EmptyTrash(s.context(), "", "", agree))
			s.wantAsked("b/erase")
		},
		"erasing a namespace waits for its volumes": func(s *scene) {
			s.use(s.data("local"), "a")
			setFinalizers := func(names ...string) {
				testkit.Must(s.t, Cluster{API: s.real}.changeVolume(s.context(), s.name, func(pv *corev1.PersistentVolume) error {
					pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
					pv.Finalizers = names
					return nil
				}))
			}
			setFinalizers("example.com/slow")
			testkit.Must(s.t, s.real.Delete(s.context(), claims, s.name, "data", metav1.DeleteOptions{}))
			testkit.Await(s.t, "the volume is Released", func() bool { return s.stored(s.name).pv.Status.Phase != corev1.VolumeBound })
			cluster := s.Cluster
			cluster.Note = func(line string) {
				if strings.HasPrefix(line, "Waiting") {
					s.report("a", trashed(s.data("local")))
					testkit.Must(s.t, s.real.Delete(s.context(), volumes, "", s.name, metav1.DeleteOptions{}))
					setFinalizers()
				}
			}
			erasure, err := cluster.PlanErasure(s.context(), s.name, []string{s.name})
			testkit.Must(s.t, err)
			testkit.Must(s.t, erasure.Run(s.context()))
			s.wantAsked("a/erase")
		},
		"emptying": func(s *scene) {
			s.report("a", trashed(s.data("local")))
			s.report("b", s.data("local"))
			s.report("c", trashed(s.data("local")))
			if trash, err := s.Trash(s.context()); err != nil || len(trash.Volumes) != 2 {
				s.t.Errorf("got %+v and %v", trash, err)
			}
			s.wantRejected(s.EmptyTrash(s.context(), "", "", decline), "cannot be undone")
			s.wantRejected(s.EmptyTrash(s.context(), s.name, "b", agree), "not in the trash")
			s.wantRejected(s.EmptyTrash(s.context(), "", "z", agree), "no node z")
			s.locked(func() { s.down = "a" })
			if err := s.EmptyTrash(s.context(), "", "", agree); err == nil || !strings.Contains(err.Error(), "node a is not Ready") {
				s.t.Errorf("got %v", err)
			}
			s.wantAsked("c/erase")
		},
	})
}

func TestTheRowsOfTheList(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"trash": func(s *scene) {
			s.report("a", trashed(s.data("sized")))
			row := s.row(volumedata.Trashed)
			if row.Claim != "" || row.FormerClaim != "data" || row.FormerNamespace != s.name || row.Bytes != dataSize || row.Expires.IsZero() {
				s.t.Errorf("got %+v", row)
			}
		},
		"a directory in the trash": func(s *scene) {
			data := trashed(s.data("local"))
			data.Used = 5 * dataSize
			s.report("a", data)
			if row := s.row(volumedata.Trashed); row.Bytes != dataSize || row.UsedBytes == nil || *row.UsedBytes != 5*dataSize {
				s.t.Errorf("got %+v", row)
			}
		},
		"an interrupted adoption": func(s *scene) {
			s.interruptAdoption()
			row := s.row(copies.Unavailable)
			wantNote := "an adoption has not finished; it is reserved for PVC " + s.name + "/data, which does not exist"
			if row.Claim != "" || row.Note != wantNote {
				s.t.Errorf("got %+v", row)
			}
			s.follow(row.Command)
			s.wantBound("a")
			s.wantPolicy(s.name, corev1.PersistentVolumeReclaimDelete)
		},
		"several candidates": func(s *scene) {
			s.use(s.data("local"), "a")
			s.release()
			stale := trashed(s.data("local"))
			stale.Volume = "a-" + s.name
			stale.Unclaimed = time.Now().Add(-time.Hour)
			s.report("b", stale)
			rows, err := s.List(s.context(), "")
			testkit.Must(s.t, err)
			rows = slices.DeleteFunc(rows, func(r Row) bool { return r.FormerNamespace != s.name })
			if len(rows) != 2 || rows[0].Volume != s.name || rows[0].Recency != volumedata.UsedLast || !rows[1].Discarded {
				s.t.Fatalf("got %+v", rows)
			}
			trash, err := s.Trash(s.context())
			testkit.Must(s.t, err)
			if step := NextSteps(trash.Volumes)[0]; !strings.Contains(step, "OLDER, because its PVC used "+s.name) {
				s.t.Error(step)
			}
		},
		"a retained volume whose claim has other data": func(s *scene) {
			s.use(s.data("local"), "a")
			s.release()
			s.useOther()
			s.follow(s.row(copies.Healthy).Command)
			s.wantBound("a")
		},
		"a retained volume without data": func(s *scene) {
			s.use(s.data("local"), "a")
			s.release()
			s.lose("a")
			if row := s.row(copies.Unavailable); row.Command != "" || !strings.HasSuffix(row.Next, "holt volume discard "+s.name) {
				s.t.Errorf("got %+v", row)
			}
		},
		"agents that do not report": func(s *scene) {
			s.use(s.data("sized"), "a")
			s.locked(func() { clear(s.reports) })
			if row := s.row(copies.Healthy); row.Claim != "data" || row.Note != "" || row.Next != "" {
				s.t.Errorf("got %+v", row)
			}
		},
	})
}
