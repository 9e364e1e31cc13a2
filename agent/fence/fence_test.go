package fence_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/fence"
	rules "github.com/holt-project/holt/internal/contract/nodes/fence"
)

// witnessDelay is how long a witness takes for its yes.
const witnessDelay = 3 * time.Second

// world is a node whose pods die when their time is up, in virtual time.
type world struct {
	begun time.Time
	slow  time.Duration // of each answer

	mu        sync.Mutex // guards what follows
	ready     corev1.ConditionStatus
	cut       bool
	witnesses string            // the Node's annotation
	others    []string          // the other nodes
	silent    []string          // of the other nodes
	restart   string            // the Node's annotation
	renewErr  error             // of every call of a shim
	writeErr  error             // of every write of the Node
	stored    metav1.ObjectMeta // of the pod that has the name db-0 now
	pods      []*corev1.Pod
	until     map[types.UID]time.Duration
}

func newWorld() *world {
	isTrue := true
	one := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "db-0", UID: "db-0",
		OwnerReferences: []metav1.OwnerReference{{Kind: "StatefulSet", Name: "db", Controller: &isTrue}}}}
	other := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "web"}}
	return &world{stored: one.ObjectMeta, begun: time.Now().Add(-time.Hour), ready: corev1.ConditionTrue, pods: []*corev1.Pod{one, other},
		others: []string{"a"}, until: map[types.UID]time.Duration{}}
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// dies is the time at which a pod does.
func (w *world) dies(uid types.UID) (at time.Duration) {
	w.set(func() { at = w.until[uid] })
	return at
}

func (w *world) list() (pods []*corev1.Pod) {
	w.set(func() { pods = w.pods })
	return pods
}

func (w *world) now() time.Duration { return time.Since(w.begun) }

func (w *world) fence() *fence.Fence {
	return fence.New(fence.Config{Now: w.now, Pods: w.list,
		Node: func(ctx context.Context) (*corev1.Node, error) {
			select {
			case <-time.After(w.slow):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.cut {
				return nil, errors.New("no server answers")
			}
			n := &corev1.Node{}
			n.Annotations = map[string]string{rules.Annotation: rules.Version, rules.WitnessesAnnotation: w.witnesses}
			if w.restart != "" {
				n.Annotations[rules.RestartAnnotation] = w.restart
			}
			n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: w.ready}}
			return n, nil
		},
		UpdateNode: func(_ context.Context, n *corev1.Node) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.writeErr == nil {
				w.witnesses = n.Annotations[rules.WitnessesAnnotation]
				w.restart = n.Annotations[rules.RestartAnnotation]
			}
			return w.writeErr
		},
		Nodes: func() (nodes []*corev1.Node) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, name := range w.others {
				nodes = append(nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{rules.Annotation: rules.Version}}})
			}
			return nodes
		},
		Confirm: func(ctx context.Context, witness, _ string) bool {
			select {
			case <-time.After(witnessDelay):
			case <-ctx.Done():
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			return ctx.Err() == nil && !slices.Contains(w.silent, witness)
		},
		Pod: func(context.Context, string, string) (*corev1.Pod, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return &corev1.Pod{ObjectMeta: w.stored}, nil
		},
		Renew: func(_ context.Context, uid types.UID, until time.Duration) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.renewErr == nil {
				w.until[uid] = until
			}
			return w.renewErr
		}}, slog.New(slog.DiscardHandler))
}

func TestRenewsWhileServersSayYes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.silent = w.others // so that only a server can say yes
		go w.fence().Run(t.Context())
		for range 20 {
			time.Sleep(3 * time.Second)
			synctest.Wait()
			if left := w.dies("db-0") - w.now(); left < 5*time.Second || left > 10*time.Second {
				t.Fatalf("%s are left", left)
			}
		}
		if at := w.dies("web"); at != 0 {
			t.Errorf("a pod that may run twice is to die at %s", at)
		}
		for _, no := range []func(){func() { w.cut = true }, func() {
			w.cut = false
			w.ready = corev1.ConditionUnknown
		}} {
			w.set(no)
			before := w.dies("db-0")
			time.Sleep(time.Minute)
			synctest.Wait()
			if w.dies("db-0") != before {
				t.Error("it was renewed without a yes")
			}
		}
	})
}

// The time counts from before the question: the servers may have given up the node while the answer was on its way.
func TestASlowAnswerIsWorthLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.slow = 3 * time.Second
		asked := w.now()
		until, err := w.fence().Await(t.Context(), w.pods[0])
		if err != nil || until != asked+10*time.Second {
			t.Errorf("until %s, %v; asked at %s", until, err, asked)
		}
	})
}

func TestAwaitWaitsForAYes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.ready = corev1.ConditionUnknown
		f := w.fence()
		if until, err := f.Await(t.Context(), w.pods[1]); until != 0 || err != nil {
			t.Errorf("a pod that needs no permission: %s, %v", until, err)
		}
		ended, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if until, err := f.Await(ended, w.pods[0]); err == nil {
			t.Errorf("until %s on a node that was given up", until)
		}
		time.AfterFunc(time.Minute, func() { w.set(func() { w.ready = corev1.ConditionTrue }) })
		if until, err := f.Await(t.Context(), w.pods[0]); err != nil || until <= w.now() {
			t.Errorf("until %s, %v", until, err)
		}
	})
}

// A StatefulSet that is deleted without its pods leaves them to themselves: nothing renews them, and they live on.
func TestAPodThatIsLeftAloneLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		go w.fence().Run(t.Context())
		time.Sleep(time.Second)
		synctest.Wait()
		if w.dies("db-0") == 0 {
			t.Fatal("it has no time to die")
		}
		orphan := w.pods[0].DeepCopy()
		orphan.OwnerReferences = nil
		w.set(func() { w.pods = []*corev1.Pod{orphan} })
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if at := w.dies("db-0"); at != 0 {
			t.Errorf("it is to die at %s", at)
		}
	})
}

// The agent may stop before the next renewal, and the shim would then kill the pod.
func TestAPodLosesItsDeadlineAsSoonAsItIsUnfenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		f := w.fence()
		go f.Run(t.Context())
		time.Sleep(time.Second)
		unfenced := w.pods[0].DeepCopy()
		unfenced.Annotations = map[string]string{rules.UnfencedAnnotation: rules.OnlyNode}
		w.set(func() { w.pods = []*corev1.Pod{unfenced} })
		f.PodsChanged()
		synctest.Wait()
		if at := w.dies("db-0"); at != 0 {
			t.Errorf("the pod dies at %s", at)
		}
	})
}

func TestAnUnfencedPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		unfenced := w.pods[0].DeepCopy()
		unfenced.Annotations = map[string]string{rules.UnfencedAnnotation: "BoundToNode"}
		f := w.fence()
		go f.Run(t.Context())
		for i, step := range []struct {
			change func()
			fenced bool
		}{
			{func() {}, true},
			{func() {
				w.pods = []*corev1.Pod{unfenced}
				w.cut = true
			}, false},
			{func() { w.until["db-0"] = time.Hour }, false}, // a shim that started with an earlier answer of Await
		} {
			w.set(step.change)
			time.Sleep(5 * time.Second)
			until, err := f.Await(t.Context(), w.pods[0])
			if at := w.dies("db-0"); err != nil || (at > 0) != step.fenced || (until > 0) != step.fenced {
				t.Errorf("step %d: it dies at %s, and may start until %s: %v", i, at, until, err)
			}
		}
	})
}

// A node that comes back has its pods in mind as they were, and one of them may run elsewhere by now.
func TestAPodThatWasReplacedDoesNotStart(t *testing.T) {
	for _, stored := range []metav1.ObjectMeta{{UID: "another"}, {UID: "db-0", DeletionTimestamp: &metav1.Time{}}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.stored = stored
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if until, err := w.fence().Await(ctx, w.pods[0]); err == nil {
				t.Errorf("%s: it may run until %s", stored.UID, until)
			}
		})
	}
}

// A leader asks the witnesses that the Node names.
func TestWitnessesCountOnlyIfTheLeaderAsksThem(t *testing.T) {
	// After a write without an answer, the Node may have the old list or the new one.
	joinUnanswered := func(silent ...string) func(*world) {
		return func(w *world) {
			w.others = []string{"a", "b", "c"}
			w.silent = silent
			w.writeErr = context.DeadlineExceeded
		}
	}
	for name, c := range map[string]struct {
		change func(*world)
		counts bool
	}{
		"as written":                 {func(*world) {}, true},
		"removed, and written again": {func(w *world) { w.witnesses = "" }, true},
		"removed, and writes fail": {func(w *world) {
			w.witnesses = ""
			w.writeErr = errors.New("conflict")
		}, false},
		"both lists vouch":          {joinUnanswered("c"), true},
		"only the old list vouches": {joinUnanswered("b", "c"), false},
		"only the new list vouches": {joinUnanswered("a"), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			go w.fence().Run(t.Context())
			time.Sleep(5 * time.Second)
			w.set(func() { c.change(w) })
			time.Sleep(10 * time.Second)
			w.set(func() { w.cut = true })
			time.Sleep(10 * time.Second)
			for range 60 {
				time.Sleep(time.Second / 2)
				// The permit counts from before the question.
				if left := w.dies("db-0") - w.now(); (left > 0) != c.counts || left > 10*time.Second-witnessDelay {
					t.Fatalf("%s: %s are left", name, left)
				}
			}
		})
	}
}

func TestARenewalKeepsTheExtensionForARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		f := w.fence()
		began := w.now()
		go f.Run(t.Context())
		f.Extend(t.Context(), began, time.Minute)
		time.Sleep(5 * time.Second)
		if at := w.dies("db-0"); at != began+time.Minute {
			t.Errorf("it dies %s after the announcement", at-began)
		}
	})
}
