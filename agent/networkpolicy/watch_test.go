package networkpolicy_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// watched returns an enforcer that takes its policies from the handler.
func watched(t *testing.T, c *cluster, handler http.HandlerFunc) (*client.Client, *networkpolicy.Enforcer) {
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	api, err := client.New([]string{server.URL}, &tls.Config{RootCAs: roots}, "test")
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	e := c.newEnforcer(t, c.nodes[0])
	var wg sync.WaitGroup
	wg.Go(func() { networkpolicy.WatchPolicies(t.Context(), api, e) })
	t.Cleanup(wg.Wait)
	return api, e
}

func TestPodWaitsForALaggingWatch(t *testing.T) {
	const policy = `{"metadata":{"namespace":"x","name":"deny","resourceVersion":"2"},"spec":{"policyTypes":["Egress"]}}`
	c := newCluster(t)
	caughtUp := make(chan struct{})
	api, e := watched(t, c, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.URL.Path, "/namespaces/x/"):
			fmt.Fprintf(w, `{"items":[%s]}`, policy)
		case r.URL.Query().Has("watch"):
			w.(http.Flusher).Flush()
			<-caughtUp
			fmt.Fprintf(w, `{"type":"ADDED","object":%s}`, policy)
		default:
			fmt.Fprint(w, `{"metadata":{"resourceVersion":"1"}}`)
		}
	})
	xa := c.pods[0]
	ya := c.pods[3]
	if err := networkpolicy.AwaitPolicies(t.Context(), api, e, ya.pod, false); err != nil {
		t.Errorf("a pod of another namespace: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := networkpolicy.AwaitPolicies(ctx, api, e, xa.pod, false); !errors.Is(err, networkpolicy.ErrIncomplete) {
		t.Errorf("before the watch has the policy: %v", err)
	}
	close(caughtUp)
	testkit.Must(t, networkpolicy.AwaitPolicies(t.Context(), api, e, xa.pod, false))
	connects(t, xa, ya.addrs, 80)
}

func TestPolicyCountsOnlyOnceTheKernelHasIt(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	c.apply(t, in)
	c.setPolicy(t, "x", "p", out)
	for _, refusal := range []*error{new(errors.New("out of memory")), nil} {
		n.refusal.Store(refusal)
		if err := networkpolicy.AwaitPolicies(t.Context(), nil, n.enforcer, c.pods[0].pod, true); (err == nil) != (refusal == nil) {
			t.Errorf("got %v while the kernel refuses: %t", err, refusal != nil)
		}
	}
}

func TestNoPodStartsWhileThePoliciesCannotBeListed(t *testing.T) {
	c := newCluster(t)
	api, e := watched(t, c, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403}`)
	})
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if err := networkpolicy.AwaitPolicies(ctx, api, e, c.pods[0].pod, false); !errors.Is(err, networkpolicy.ErrIncomplete) {
		t.Errorf("got %v, want ErrIncomplete", err)
	}
}

func TestARejectedListLiftsNoPolicy(t *testing.T) {
	c := newCluster(t)
	c.apply(t, in+"ingress: []")
	asked := make(chan struct{}, 100)
	_, e := watched(t, c, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403}`)
		asked <- struct{}{}
	})
	<-asked
	<-asked // so the first answer has had its effect
	if e.Sync() == nil {
		t.Error("the inherited table was replaced")
	}
}
