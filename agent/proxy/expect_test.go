package proxy_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// saw is the pod's answer to a client.
func (p *pod) saw(client any) string { return fmt.Sprint(p.addr, " saw ", client) }

func mustDial(t *testing.T, from *nstest.NS, addr string) *net.TCPConn {
	t.Helper()
	c, err := dial(t, from, addr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func wantReset(t *testing.T, from *nstest.NS, addr string) {
	t.Helper()
	if got, err := ask(t, from, addr); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("asking %s: got %q, %v; want a reset", addr, got, err)
	}
}

func wantDropped(t *testing.T, from *nstest.NS, addr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := from.Dial(ctx, "tcp", addr); !os.IsTimeout(err) {
		t.Errorf("dialling %s: got %v, want no answer", addr, err)
	}
}

// awaitMetric names a series by the end of its name and its labels' values. A histogram's value is its count.
func (h *host) awaitMetric(t *testing.T, series string, want float64) {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(h.proxy)
	testkit.Await(t, fmt.Sprint(series, " is ", want), func() bool {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]float64{}
		for _, f := range families {
			for _, m := range f.Metric {
				name := strings.TrimPrefix(f.GetName(), "holt_proxy_")
				for _, label := range m.Label {
					name += " " + label.GetValue()
				}
				values[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			}
		}
		return values[series] == want
	})
}
