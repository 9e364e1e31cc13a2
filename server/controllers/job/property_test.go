package job_test

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/podgc"
)

var errLost = errors.New("the proposal was lost")

// However pods end, are deleted and writes are lost, each pod counts once: what the status says at the end is how many
// ended, and there are never more pods than wanted.
func TestCountsEachPodOnce(t *testing.T) {
	testkit.WithoutRace(t)
	rapid.Check(t, func(rt *rapid.T) {
		parallelism := rapid.Int32Range(1, 4).Draw(rt, "parallelism")
		completions := rapid.Int32Range(1, 6).Draw(rt, "completions")
		index := rapid.Bool().Draw(rt, "indexed")
		w := newWorld(rt, func(s *batchv1.JobSpec) {
			sized(parallelism, completions)(s)
			s.BackoffLimit = ptr.To[int32](1000)
			s.PodReplacementPolicy = ptr.To(rapid.SampledFrom([]batchv1.PodReplacementPolicy{
				batchv1.Failed, batchv1.TerminatingOrFailed}).Draw(rt, "replacement"))
			if index {
				s.CompletionMode = ptr.To(batchv1.IndexedCompletion)
			}
		})
		h := &history{w: w, ended: map[types.UID]corev1.PodPhase{}}
		rt.Repeat(map[string]func(*rapid.T){
			"": func(rt *rapid.T) {
				if got := len(w.active()); got > int(parallelism) {
					rt.Fatalf("%d active pods of %d", got, parallelism)
				}
			},
			"kubelet": func(*rapid.T) { w.k.Work() },
			"step":    func(*rapid.T) { w.loop.Step() },
			"lose": func(rt *rapid.T) {
				w.Refuse = func([]fsm.Op) error { return errLost }
				w.loop.Step()
				w.Refuse = nil
			},
			"pass": func(*rapid.T) { w.Now = w.Now.Add(time.Minute) },
			"end": func(rt *rapid.T) {
				h.end(rapid.Int32Range(0, 1).Draw(rt, "code"), rapid.IntRange(0, 9).Draw(rt, "pod"))
			},
			"delete": func(rt *rapid.T) {
				if pods := w.active(); len(pods) > 0 {
					w.Delete(pods[rapid.IntRange(0, len(pods)-1).Draw(rt, "pod")])
				}
			},
		})
		h.finish()
		s := w.job().Status
		if s.CompletionTime == nil || len(s.UncountedTerminatedPods.Succeeded)+len(s.UncountedTerminatedPods.Failed) > 0 {
			rt.Fatalf("the job has not ended: %+v", s)
		}
		succeeded := int32(0)
		failed := int32(0)
		for _, phase := range h.ended {
			if phase == corev1.PodSucceeded {
				succeeded++
			} else {
				failed++
			}
		}
		if s.Succeeded != succeeded || s.Failed < failed {
			rt.Fatalf("%d succeeded and %d failed; the status says %d and %d", succeeded, failed, s.Succeeded, s.Failed)
		}
	})
}

// history knows how pods ended.
type history struct {
	w     *world
	ended map[types.UID]corev1.PodPhase
}

func (h *history) end(code int32, choice int) {
	pods := h.w.active()
	if len(pods) == 0 {
		return
	}
	p := pods[choice%len(pods)]
	h.w.end(p, code)
	h.ended[p.UID] = ct.Get[*corev1.Pod](h.w.Cluster, p.Name).Status.Phase
}

// finish lets every pod succeed from now on.
func (h *history) finish() {
	gc := h.w.Loop(podgc.New(0))
	for range 20 {
		h.w.Now = h.w.Now.Add(time.Hour)
		h.w.Settle(h.w.k, h.w.loop, gc)
		for range h.w.active() {
			h.end(0, 0)
		}
	}
	h.w.Settle(h.w.k, h.w.loop, gc)
	h.w.Idle(h.w.loop, gc)
}
