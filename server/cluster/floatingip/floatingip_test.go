package floatingip

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/controllers/controllertest"
)

var floating = netip.MustParseAddr("203.0.113.9")

// world has the servers s1 and s2 with hooks, and s0 without one. They share a store, and run in virtual time.
type world struct {
	t          *testing.T
	cluster    *controllertest.Cluster
	servers    map[string]*Service
	stopLeader func()

	mu sync.Mutex // guards the fields below
	// cutOff has the servers that neither answer the leader nor reach a quorum. noQuorum has those that only do the latter.
	cutOff, noQuorum map[string]bool
	// hooks replaces the hooks of some servers. The default hook succeeds at once.
	hooks map[string]func(context.Context) error
	// calls lists the servers whose hooks have succeeded. The provider points the address to the last one.
	calls []string
}

func inWorld(t *testing.T, run func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, cluster: controllertest.New(t), servers: map[string]*Service{}, stopLeader: func() {},
			cutOff: map[string]bool{}, noQuorum: map[string]bool{}, hooks: map[string]func(context.Context) error{}}
		w.cluster.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}})
		for _, name := range []string{"s0", "s1", "s2"} {
			cfg := Config{Name: name, Address: floating, Store: w.cluster.Store, Reports: w.reports, Log: slog.New(slog.DiscardHandler),
				Linearize: func(context.Context) error { return w.linearize(name) }}
			if name != "s0" {
				cfg.Hook = func(ctx context.Context) error { return w.hook(ctx, name) }
			}
			w.servers[name] = New(cfg)
			go w.servers[name].Hold(t.Context())
		}
		synctest.Wait()
		run(w)
	})
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) elect(name string) {
	w.stopLeader()
	synctest.Wait()
	ctx, cancel := context.WithCancel(w.t.Context())
	w.stopLeader = cancel
	go w.servers[name].Lead(ctx, w.cluster.Writer)
}

func (w *world) linearize(name string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cutOff[name] || w.noQuorum[name] {
		return errors.New("no quorum")
	}
	return nil
}

// reports takes a moment, as real requests do. Otherwise the leader's rounds would fall on the same virtual instants as the
// holder's retries and timeouts, and the Go scheduler would decide whether a hook has exited before or after its replacement.
func (w *world) reports(context.Context) map[string]string {
	time.Sleep(time.Microsecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	all := map[string]string{}
	for name, s := range w.servers {
		if !w.cutOff[name] {
			all[name] = s.Report()
		}
	}
	return all
}

func (w *world) hook(ctx context.Context, name string) (err error) {
	var custom func(context.Context) error
	w.set(func() { custom = w.hooks[name] })
	if custom != nil {
		err = custom(ctx)
	}
	if err == nil {
		w.set(func() { w.calls = append(w.calls, name) })
	}
	return err
}

// after lets the time pass, and checks which hooks have succeeded in it.
func (w *world) after(d time.Duration, want string) {
	w.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(w.calls, " "); got != want {
		w.t.Fatalf("the hooks that have succeeded are %q, want %q", got, want)
	}
	w.calls = nil
}

// problem checks that the server's only problem contains the text. An empty text means that it has no problem.
func (w *world) problem(name, want string) {
	w.t.Helper()
	problems := w.servers[name].Problems()
	if want == "" && len(problems) == 0 {
		return
	}
	if want == "" || len(problems) != 1 || !strings.Contains(problems[0].Reason, want) {
		w.t.Fatalf("the problems of %s are %+v, want %q", name, problems, want)
	}
}

func failing(context.Context) error { return errors.New("exit status 1") }

func TestOnlyALostHolderIsReplaced(t *testing.T) {
	inWorld(t, func(w *world) {
		w.elect("s0")
		w.after(time.Minute, "s1 s1")
		w.set(func() { w.cutOff["s1"] = true })
		w.after(3*time.Second, "")
		w.set(func() { w.cutOff["s1"] = false })
		w.after(time.Minute, "")
		w.set(func() { w.cutOff["s1"] = true })
		w.after(7*time.Second, "s2")
		w.set(func() { w.cutOff["s1"] = false })
		w.after(time.Minute, "s2")
		w.elect("s1")
		w.after(time.Hour, "")
		w.problem("s1", "")
	})
}

func TestNoHookRunsWithoutAQuorum(t *testing.T) {
	inWorld(t, func(w *world) {
		w.elect("s0")
		w.after(time.Second, "s1")
		w.set(func() { w.noQuorum["s1"] = true })
		w.after(10*time.Minute, "")
		w.set(func() { w.noQuorum["s1"] = false })
		w.after(time.Minute, "s1")
	})
}

func TestAFailingHookIsRetriedAndThenReplaced(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() { w.hooks["s1"] = failing })
		w.elect("s0")
		w.after(2*time.Second, "")
		w.problem("s1", "cannot take the floating IP 203.0.113.9, because its hook fails (exit status 1)")
		w.after(3*time.Second, "s2")
		w.after(time.Hour, "s2")
		w.problem("s1", "could not take")
		w.problem("s2", "")
	})
}

func TestAHookThatHangsTimesOut(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() {
			w.hooks["s1"] = func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			}
		})
		w.elect("s0")
		w.after(maxFailures*hookTimeout+10*time.Second, "s2")
	})
}

func TestServersTakeTurnsIfAllHooksHaveFailed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() {
			w.hooks["s1"] = failing
			w.hooks["s2"] = failing
		})
		w.elect("s0")
		w.after(10*time.Second, "")
		w.set(func() { w.hooks["s1"] = nil })
		w.after(40*time.Second, "s1")
		w.problem("s1", "")
	})
}

func TestTheHolderUndoesALateHook(t *testing.T) {
	// slow ignores its context, as a frozen machine or a request that the provider has accepted does.
	slow := func(w *world, d time.Duration) {
		w.set(func() {
			w.hooks["s1"] = func(context.Context) error {
				time.Sleep(d)
				return nil
			}
		})
		w.elect("s0")
		w.after(time.Second, "")
		w.set(func() { w.cutOff["s1"] = true })
	}
	t.Run("from a server that stays cut off", func(t *testing.T) {
		inWorld(t, func(w *world) {
			slow(w, hookTimeout)
			w.after(time.Minute, "s2 s1 s2")
		})
	})
	t.Run("from a server that was frozen", func(t *testing.T) {
		inWorld(t, func(w *world) {
			slow(w, 10*time.Minute)
			w.after(11*time.Minute, "s2 s2 s1")
			w.set(func() { w.cutOff["s1"] = false })
			w.after(3*time.Second, "s2")
			w.after(time.Hour, "s2")
		})
	})
}

func TestAFormerHolderKillsItsHook(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() {
			w.hooks["s1"] = func(ctx context.Context) error {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case <-time.After(20 * time.Second):
					return nil
				}
			}
		})
		w.elect("s0")
		w.after(time.Second, "")
		w.set(func() { w.cutOff["s1"] = true })
		w.after(30*time.Second, "s2")
		w.problem("s1", "")
	})
}

func TestMissingHooksAndFlagsAreReported(t *testing.T) {
	inWorld(t, func(w *world) {
		w.elect("s0")
		w.after(time.Minute, "s1 s1")
		w.set(func() {
			w.cutOff["s1"] = true
			w.cutOff["s2"] = true
		})
		w.after(10*time.Second, "")
		w.problem("s0", "no live server that can take the floating IP")
		w.set(func() { w.cutOff["s2"] = false })
		w.after(2*time.Second, "s2")
		w.problem("s0", "")

		w.set(func() { w.servers["s3"] = New(Config{Name: "s3", Store: w.cluster.Store}) })
		w.problem("s3", "was not started with --floating-ip 203.0.113.9")
	})
}
