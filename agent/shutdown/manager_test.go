package shutdown_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shutdown"
)

// node has pods that take all the time that they are given, or end at once.
type node struct {
	mu     sync.Mutex
	pods   []*corev1.Pod
	slow   map[types.UID]bool
	begun  time.Time
	ended  []string // "SECONDS NAME GRACE"
	events []string
	log    *slog.Logger
	first  chan struct{} // closed when the first pod is ended
	// suspended has the context until whose end each pod is suspended.
	suspended map[types.UID]context.Context
}

func newNode(names ...string) *node {
	n := &node{slow: map[types.UID]bool{}, begun: time.Now(), first: make(chan struct{}), log: slog.New(slog.DiscardHandler)}
	n.suspended = map[types.UID]context.Context{}
	for _, name := range names {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
		pod.Spec.RestartPolicy = corev1.RestartPolicyNever
		if strings.HasPrefix(name, "system") {
			priority := int32(2_000_001_000)
			pod.Spec.Priority = &priority
		}
		n.pods = append(n.pods, pod)
	}
	return n
}

func (n *node) End(uid types.UID, why status.Failure, grace time.Duration) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.ended) == 0 {
		close(n.first)
	}
	n.ended = append(n.ended, fmt.Sprintf("%.0f %s %s", time.Since(n.begun).Seconds(), uid, grace))
	over := make(chan struct{})
	if why.Reason != "Terminated" || !why.Disrupted {
		n.ended = append(n.ended, fmt.Sprint(why))
	}
	if !n.slow[uid] {
		close(over)
		return over
	}
	time.AfterFunc(grace, func() { close(over) })
	return over
}

func (n *node) Suspend(ctx context.Context, uid types.UID, _ string, _ time.Duration) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.suspended[uid] = ctx
	over := make(chan struct{})
	close(over)
	return over
}

func (n *node) list() []*corev1.Pod {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.pods)
}

// all are the pods that were ended.
func (n *node) all() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.ended)
}

func (n *node) manager(periods shutdown.Periods) *shutdown.Manager {
	return shutdown.New(periods, shutdown.Parts{Pods: func() shutdown.Pods { return n }, List: n.list, Changed: func() {},
		Event: func(_, reason, message string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.events = append(n.events, reason+": "+message)
		}}, n.log)
}

// start runs something of the manager until the test ends.
func start(t *testing.T, run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
}

func TestCriticalPodsEndLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode("system-dns", "web", "slow")
		n.slow["slow"] = true
		m := n.manager(shutdown.Periods{All: 30 * time.Second, Critical: 10 * time.Second})
		start(t, m.Run)
		<-m.Settled()
		if reason, _ := m.Admit(nil); reason != "" || m.NotReady() != "" {
			t.Error("refused before a shutdown")
		}
		<-m.Begin()
		if got := strings.Join(n.ended, ", "); got != "0 web 18s, 0 slow 18s, 18 system-dns 8s" {
			t.Errorf("ended %s", got)
		}
		reason, message := m.Admit(nil)
		if reason != "NodeShutdown" || message != "Pod was rejected as the node is shutting down." || m.NotReady() != "node is shutting down" {
			t.Errorf("%q %q %q", reason, message, m.NotReady())
		}
		m.CallOff()
		if reason, _ := m.Admit(nil); reason != "" || len(n.events) != 2 {
			t.Errorf("after it was called off: %q, events %q", reason, n.events)
		}
	})
}

func TestPodsThatDoNotEndHoldUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode("stuck", "system-dns")
		m := shutdown.New(shutdown.Periods{All: 4 * time.Second, Critical: time.Second}, shutdown.Parts{
			Pods: func() shutdown.Pods { return stuck{} }, List: func() []*corev1.Pod { return n.pods }, Changed: func() {}, Event: func(_, _, _ string) {},
		}, slog.New(slog.DiscardHandler))
		start(t, m.Run)
		begun := time.Now()
		<-m.Begin()
		if time.Since(begun) != 4*time.Second {
			t.Errorf("after %s", time.Since(begun))
		}
	})
}

type stuck struct{ shutdown.Pods }

func (stuck) End(types.UID, status.Failure, time.Duration) <-chan struct{} {
	return make(chan struct{})
}

func TestTheCommand(t *testing.T) {
	dir := t.TempDir()
	if err := shutdown.Ask(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "no agent is running with the run directory") {
		t.Error(err)
	}
	n := newNode("web")
	m := n.manager(shutdown.Periods{All: time.Minute})
	start(t, m.Run)
	start(t, func(ctx context.Context) {
		if err := m.Serve(ctx, dir); err != nil {
			t.Error(err)
		}
	})
	var err error
	for tick := time.NewTicker(time.Millisecond); ; <-tick.C { // until it listens
		err = shutdown.Ask(t.Context(), dir)
		if err == nil || !strings.Contains(err.Error(), "no agent is running") {
			break
		}
	}
	if err != nil || len(n.ended) != 1 {
		t.Errorf("%v, ended %v", err, n.ended)
	}
}

func TestPeriods(t *testing.T) {
	for _, p := range []shutdown.Periods{{All: -1}, {All: 1, Critical: 2}} {
		if p.Check() == nil {
			t.Errorf("%+v is fine", p)
		}
	}
}
