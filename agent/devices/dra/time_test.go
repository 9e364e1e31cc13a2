package dra

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/grpc/grpctest"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// sliceAPI has slices of the drivers left and back. It notes the drivers whose slices are deleted.
type sliceAPI struct {
	down  atomic.Bool
	mu    sync.Mutex
	wiped []string
}

func (a *sliceAPI) Do(_ context.Context, r client.Request, out any) error {
	query, _ := url.ParseQuery(r.Query)
	selector := fields.ParseSelectorOrDie(query.Get("fieldSelector"))
	if node, _ := selector.RequiresExactMatch("spec.nodeName"); node != "node" || a.down.Load() {
		return errors.New("refused")
	}
	if r.Method == http.MethodGet {
		return json.Unmarshal([]byte(`{"items": [{"spec": {"driver": "left"}}, {"spec": {"driver": "back"}}]}`), out)
	}
	driver, _ := selector.RequiresExactMatch("spec.driver")
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wiped = append(a.wiped, driver)
	return nil
}

func run(t *testing.T, api API, changed func()) *Manager {
	m, err := Open(Config{Node: "node", Checkpoint: filepath.Join(t.TempDir(), "checkpoint"), API: api, Changed: changed, Log: slog.New(slog.DiscardHandler)})
	testkit.Must(t, err)
	var group sync.WaitGroup
	group.Go(func() { m.Run(t.Context()) })
	t.Cleanup(group.Wait)
	return m
}

// connect adds an endpoint without a socket.
func (m *Manager) connect(driver string) *endpoint {
	e := &endpoint{driver: driver, disconnect: func() {}}
	m.mu.Lock()
	m.endpoints = append(m.endpoints, e)
	m.mu.Unlock()
	m.setConnected(e, true)
	return e
}

func TestSlicesOfAbsentDrivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &sliceAPI{}
		m := run(t, api, func() {})
		after := func(d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			api.mu.Lock()
			defer api.mu.Unlock()
			if !slices.Equal(api.wiped, want) {
				t.Errorf("wiped %q, want %q", api.wiped, want)
			}
			api.wiped = nil
		}
		after(wipeDelay - time.Second)
		old := m.connect("back")
		after(time.Second, "left")
		next := m.connect("back")
		m.setConnected(old, false)
		after(time.Hour)
		m.setConnected(next, false)
		after(wipeDelay - time.Second)
		m.Deregister(t.Context(), plugins.Plugin{Name: "back"})
		api.down.Store(true)
		after(time.Second)
		api.down.Store(false)
		after(wipeDelay, "back")
		after(time.Hour)
	})
}

// A driver that crashes leaves its socket.
func TestCrashIsNoticedWithoutACall(t *testing.T) {
	m := run(t, &sliceAPI{}, func() {})
	socket := filepath.Join(t.TempDir(), "dra.sock")
	planned := func(want bool) func() bool {
		return func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.wipes["driver"].IsZero() != want
		}
	}
	stop := grpctest.Serve(t, socket, grpc.Methods{})
	testkit.Must(t, m.Register(t.Context(), plugins.Plugin{Name: "driver", Endpoint: socket, Versions: []string{claimsV1}}))
	testkit.Await(t, "the connection", planned(false))
	stop()
	testkit.Await(t, "the plan to wipe", planned(true))
	grpctest.Serve(t, socket, grpc.Methods{})
	testkit.Await(t, "the next connection", planned(false))
}

func TestHealthExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes atomic.Int64
		m := run(t, &sliceAPI{}, func() { changes.Add(1) })
		e := m.connect("driver")
		brief := deviceID{"pool", "brief"}
		usual := deviceID{"pool", "usual"}
		want := func(id deviceID, status corev1.ResourceHealthStatus, told int64) deviceHealth {
			t.Helper()
			synctest.Wait()
			m.mu.Lock()
			defer m.mu.Unlock()
			got := m.healthOf("driver", id)
			if got.status != status || changes.Load() != told {
				t.Errorf("%s is %s after %d changes, want %s after %d", id.Name, got.status, changes.Load(), status, told)
			}
			return got
		}
		reports := []healthReport{{Device: brief, Health: healthy, TimeoutSeconds: 5}, {Device: usual, Health: unhealthy, Message: strings.Repeat("ä", 1000)}}
		m.updateHealth(e, reports)
		m.updateHealth(e, reports)
		if message := want(usual, "Unhealthy", 1).message; len(message) > 1024 || !utf8.ValidString(message) || !strings.HasSuffix(message, "ä...") {
			t.Errorf("the message has %d bytes: %q", len(message), message)
		}
		time.Sleep(5 * time.Second)
		want(brief, "Unknown", 2)
		want(usual, "Unhealthy", 2)
		time.Sleep(healthTimeout)
		want(usual, "Unknown", 3)
	})
}
