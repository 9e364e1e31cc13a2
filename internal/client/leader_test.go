package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/client"
)

func answering(code int, status string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(code)
		fmt.Fprintf(w, `{"kind": "Status", "apiVersion": "v1", %s}`, status)
	}
}

func TestRequireLeader(t *testing.T) {
	outage := answering(http.StatusServiceUnavailable, `"message": "no leader"`)
	starting := answering(http.StatusServiceUnavailable, `"message": "starting", "details": {"retryAfterSeconds": 1}`)
	forbidden := answering(http.StatusForbidden, `"message": "forbidden"`)
	healthy := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }
	afterStarting := func(then http.HandlerFunc) http.HandlerFunc {
		var calls atomic.Int32
		return func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) <= 2 {
				starting(w, r)
			} else {
				then(w, r)
			}
		}
	}
	for name, c := range map[string]struct {
		servers []http.HandlerFunc
		want    string
	}{
		"an outage":                {[]http.HandlerFunc{outage}, "no leader"},
		"a server that is cut off": {[]http.HandlerFunc{outage, healthy}, "<nil>"},
		"a starting server":        {[]http.HandlerFunc{afterStarting(healthy)}, "<nil>"},
		"a start during an outage": {[]http.HandlerFunc{afterStarting(outage)}, "no leader"},
		"another error":            {[]http.HandlerFunc{forbidden}, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newCluster(t)
			var urls []string
			for _, handler := range c.servers {
				urls = append(urls, cluster.serve(t, handler).URL)
			}
			if err := cluster.patientClient(t, time.Minute, urls...).RequireLeader(t.Context()); fmt.Sprint(err) != c.want {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

func TestRequireLeaderFailsOnlyIfNoServerCanBeReached(t *testing.T) {
	cluster := newCluster(t)
	err := cluster.patientClient(t, time.Minute, dead(t), dead(t)).RequireLeader(t.Context())
	if !errors.Is(err, client.ErrNoAnswer) {
		t.Errorf("with all servers stopped: got %v, want ErrNoAnswer", err)
	}
	survivor := cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	if err := cluster.patientClient(t, time.Minute, dead(t), survivor.URL).RequireLeader(t.Context()); err != nil {
		t.Errorf("with one server stopped: %v", err)
	}
}

func TestAnErrorBeginsWithWhatAServerHasSaid(t *testing.T) {
	cluster := newCluster(t)
	survivor := cluster.serve(t, answering(http.StatusServiceUnavailable, `"message": "no leader"`))
	_, err := cluster.patientClient(t, time.Minute, dead(t), survivor.URL).Fetch(t.Context(), "/")
	if want := survivor.URL + ": no leader\n"; !strings.HasPrefix(fmt.Sprint(err), want) || errors.Is(err, client.ErrNoAnswer) {
		t.Errorf("got %v, want an error that begins with %q", err, want)
	}
	_, err = cluster.patientClient(t, time.Minute, dead(t)).Fetch(t.Context(), "/")
	if !errors.Is(err, client.ErrNoAnswer) {
		t.Errorf("got %v, want ErrNoAnswer", err)
	}
}

func TestTheErrorOfAJoinRouteIsNotShownAsJSON(t *testing.T) {
	cluster := newCluster(t)
	server := cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error": "still starting"}`, http.StatusServiceUnavailable)
	})
	_, err := cluster.patientClient(t, time.Minute, server.URL).Fetch(t.Context(), "/")
	if want := "503 Service Unavailable: still starting"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
