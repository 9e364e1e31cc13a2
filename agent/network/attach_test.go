package network_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestConcurrentDetachesLeaveOtherPodsAlone(t *testing.T) {
	const pods = 20
	n := oneNode(t)
	n.setup(t)
	stays, addr := n.pod(t, "stays")
	before := n.net.Addresses()
	for i := range pods {
		n.pod(t, fmt.Sprint("pod", i))
	}
	var detaches errgroup.Group
	for i := range 2 * pods { // each pod twice
		detaches.Go(func() error { return n.net.Detach(t.Context(), fmt.Sprint("pod", i/2)) })
	}
	if err := detaches.Wait(); err != nil {
		t.Fatal(err)
	}
	if after := n.net.Addresses(); !maps.EqualFunc(before, after, slices.Equal) {
		t.Errorf("addresses: got %v, want %v", after, before)
	}
	now := fmt.Sprint(state(t, n.NS))
	for i := range pods {
		if name := network.LinkName(fmt.Sprint("pod", i)); strings.Contains(now, name) {
			t.Errorf("the link %s is left", name)
		}
	}
	if !strings.Contains(now, network.LinkName("stays")) {
		t.Fatalf("the other pod's link is gone:\n%s", now)
	}
	serveAddress(t, stays, ":8080")
	wantAnswer(t, n.NS, addr.String()+":8080", "192.0.2.1")
}

// stalled is a context that stops Attach at its first wait for the kernel, when the link is there but has no route.
type stalled struct {
	context.Context
	stall func()
}

func (c stalled) Deadline() (time.Time, bool) {
	c.stall()
	return c.Context.Deadline()
}

func TestASlowAttachHoldsUpNothing(t *testing.T) {
	n := oneNode(t)
	ns := nstest.New(t)
	n.setup(t)
	meanwhile := sync.OnceFunc(func() {
		n.pod(t, "quick")
		n.run(t)
		passRun(t, n)
	})
	addrs, err := n.net.Attach(stalled{t.Context(), meanwhile}, "slow", ns.Path())
	if err != nil {
		t.Fatal(err)
	}
	if n.log.count("routes to pods") > 0 {
		t.Error("a repair took the unfinished link for another program's change")
	}
	serveAddress(t, ns, ":8080")
	wantAnswer(t, n.NS, addrs[0].String()+":8080", "192.0.2.1")
}

func TestAnUnlinkedPodKeepsItsAddressWhileTheSubnetStays(t *testing.T) {
	n := oneNode(t)
	n.setup(t)
	_, first := n.pod(t, "pod")
	unlink := func() {
		t.Helper()
		testkit.Must(t, n.net.Unlink(t.Context(), "pod"))
		if strings.Contains(fmt.Sprint(state(t, n.NS)), network.LinkName("pod")) {
			t.Fatal("the link is left")
		}
	}
	unlink()
	n.pod(t, "other")
	sandbox, second := n.pod(t, "pod")
	if second != first {
		t.Errorf("the address has changed from %s to %s", first, second)
	}
	serveAddress(t, sandbox, ":8080")
	wantAnswer(t, n.NS, first.String()+":8080", "192.0.2.1")

	rebooted := oneNode(t)
	rebooted.cfg.StateDir = n.cfg.StateDir
	rebooted.cfg.PodCIDRs = prefixes("10.42.7.0/24")
	n = rebooted
	n.setup(t)
	unlink()
	if _, third := n.pod(t, "pod"); !n.cfg.PodCIDRs[0].Contains(third) {
		t.Errorf("the address %s is not in the new subnet", third)
	}
}
