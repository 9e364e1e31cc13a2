package network_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/agent/network"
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
