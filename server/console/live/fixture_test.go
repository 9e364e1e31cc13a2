package live_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/console/live"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/kinds"
)

const shop = "default/deployment/shop"

type fixture struct {
	*consoletest.Cluster
	t       testing.TB
	cfg     live.Config // may be changed before the first console opens
	hub     *live.Hub
	members atomic.Pointer[[]live.Member]
}

// newFixture has agents and servers that never answer.
func newFixture(t testing.TB) *fixture {
	f := &fixture{Cluster: consoletest.New(t), t: t}
	f.members.Store(&[]live.Member{{Name: "s1", Role: summary.Leader, Alive: true}, {Name: "s2", Role: summary.Voter, Alive: true}})
	f.cfg = live.Config{Cluster: summary.Cluster{Server: "s1"}, Store: f.Store, Kinds: f.Kinds, Authz: f.Authz, Log: slog.Default(),
		Listeners: f.Sites.Gateways.Reader.Listeners, Sites: f.Sites.FeedSources(),
		Diagnoses: diagnosis.Config{Listens: func(context.Context, *corev1.Pod, uint16) (bool, error) { return true, nil }},
		Members:   func() []live.Member { return *f.members.Load() },
		Servers: func(ctx context.Context) []holtapi.ServerStatus {
			<-ctx.Done()
			return nil
		},
		Measure: func(ctx context.Context, _ []*corev1.Node, _ collector.Detail) map[string]*nodestats.Summary {
			<-ctx.Done()
			return nil
		}}
	return f
}

// answer lets agents and servers answer. Each pod uses 1,000 bytes.
func (f *fixture) answer() {
	f.cfg.Servers = func(context.Context) []holtapi.ServerStatus {
		return []holtapi.ServerStatus{{Name: "s1", Alive: true, BackupError: "disk full"}, {Name: "s2", Alive: true}}
	}
	f.cfg.Measure = func(_ context.Context, nodes []*corev1.Node, _ collector.Detail) map[string]*nodestats.Summary {
		all := map[string]*nodestats.Summary{}
		for _, n := range nodes {
			s := &nodestats.Summary{Node: nodestats.Node{FS: &nodestats.FS{UsedBytes: new(uint64(1)), CapacityBytes: new(uint64(4))}}}
			for o := range f.Store.View().ByIndex("pods", kinds.ByNode, n.Name) {
				s.Pods = append(s.Pods, nodestats.Pod{PodRef: nodestats.PodRef{UID: o.Value.GetUID()},
					Containers: []nodestats.Container{{Memory: &nodestats.Memory{WorkingSetBytes: new(uint64(1000))}}}})
			}
			all[n.Name] = s
		}
		return all
	}
}

// withShop runs a test in virtual time, on a cluster with one healthy app.
func withShop(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.AddApp("default/shop", 2)
		f.Run()
		elapse(time.Minute)
		test(t, f)
	})
}

func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// console is a client. The stream blocks while lines is full.
type console struct {
	*httptest.ResponseRecorder
	summary.Update // the sum of all Updates
	t              testing.TB
	ctx            context.Context
	close          func()
	lines          chan []byte
	received       []string
}

func (c *console) Write(line []byte) (int, error) {
	select {
	case c.lines <- line:
		return len(line), nil
	case <-c.ctx.Done():
		return 0, c.ctx.Err()
	}
}

func (f *fixture) connect(user auth.User, query string, buffer int) *console {
	if f.hub == nil {
		f.hub = live.New(f.cfg)
	}
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(f.t.Context())
	c := &console{ResponseRecorder: httptest.NewRecorder(), t: f.t, ctx: ctx, close: func() {
		cancel()
		wg.Wait()
	}, lines: make(chan []byte, buffer)}
	wg.Go(func() {
		f.hub.Serve(c, httptest.NewRequestWithContext(ctx, http.MethodGet, live.Path+query, nil), user)
	})
	f.t.Cleanup(c.close)
	return c
}

// open returns a console with its first Update.
func (f *fixture) open(user auth.User) *console { return f.connect(user, "", 1000).after(0) }

// after applies the Updates that arrive within d.
func (c *console) after(d time.Duration) *console {
	for elapse(d); len(c.lines) > 0; {
		line := <-c.lines
		c.received = append(c.received, string(line))
		if bytes.Contains(line, []byte(`"reset":true`)) {
			c.Update = summary.Update{}
		} else if bytes.Contains(line, []byte(`"viewer":`)) {
			c.Viewer = nil
		}
		decoder := json.NewDecoder(bytes.NewReader(line))
		decoder.DisallowUnknownFields()
		testkit.Must(c.t, decoder.Decode(&c.Update))
	}
	prune(c.Problems)
	prune(c.Apps)
	prune(c.Pods)
	prune(c.Machines)
	prune(c.Sites)
	prune(c.Volumes)
	prune(c.UnusedData)
	return c
}

func prune[T any](items map[string]*T) {
	maps.DeleteFunc(items, func(_ string, it *T) bool { return it == nil })
}

// wantProblems takes a pattern for each problem, in the order of their keys.
func (c *console) wantProblems(patterns ...string) {
	c.t.Helper()
	var got []string
	for _, key := range slices.Sorted(maps.Keys(c.Problems)) {
		p := c.Problems[key]
		got = append(got, fmt.Sprintf("%s %s (%s) %s %s | %s | %s", p.Severity, p.Object, p.App, p.Chain, p.Cause, p.Next, p.Command))
	}
	if !slices.EqualFunc(got, patterns, func(text, pattern string) bool { return regexp.MustCompile(pattern).MatchString(text) }) {
		c.t.Errorf("the problems are %q, want %q", got, patterns)
	}
}

func (c *console) neverSaw(pattern string) {
	c.t.Helper()
	if i := slices.IndexFunc(c.received, regexp.MustCompile(pattern).MatchString); i >= 0 {
		c.t.Errorf("an Update matches %s: %s", pattern, c.received[i])
	}
}

// agreesWith compares the sum of a console's Updates with the first Update of a new hub.
func (c *console) agreesWith(f *fixture) {
	c.t.Helper()
	f.hub = nil
	fresh := f.open(consoletest.Admin)
	fresh.Time = c.Time
	consoletest.Equal(c.t, "the sum of the Updates", c.Update, fresh.Update)
}
