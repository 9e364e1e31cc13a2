package network_test

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestOnlyChosenPodsReachTheMetadataService(t *testing.T) {
	const (
		service  = "169.254.169.254:80"
		resolver = "169.254.169.254:53"
		nodeIP   = "192.0.2.1"
	)
	n := newNode(t, 1, nodeIP)
	cloud := nstest.New(t)
	nstest.Join(t, n.NS, "uplink", netip.MustParsePrefix(nodeIP+"/24"), cloud, "uplink", netip.MustParsePrefix("192.0.2.2/24"))
	cloud.Address(t, "uplink", netip.MustParsePrefix("169.254.169.254/32"))
	n.DefaultVia(t, netip.MustParseAddr("192.0.2.2"))
	serveAddress(t, cloud, ":80")
	serveAddress(t, cloud, ":53")
	n.setup(t)
	chosen, _ := n.pod(t, "chosen")
	other, _ := n.pod(t, "other")
	wantRefusal := func(pod *nstest.NS) {
		t.Helper()
		if answer, err := ask(t, pod, service); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("the metadata service answers %q, %v; want a refused connection", answer, err)
		}
	}

	wantRefusal(chosen)
	testkit.Must(t, n.net.SetMetadataAccess("chosen", true))
	wantAnswer(t, chosen, service, nodeIP)
	wantRefusal(other)
	wantAnswer(t, other, resolver, nodeIP)
	wantAnswer(t, other, "192.0.2.2:80", nodeIP)
	wantAnswer(t, n.NS, service, nodeIP)

	n.setup(t) // the next agent has not heard from a server yet
	wantAnswer(t, chosen, service, nodeIP)
	wantRefusal(other)
	testkit.Must(t, n.net.SetMetadataAccess("chosen", false))
	wantRefusal(chosen)
	testkit.Must(t, n.net.SetMetadataAccess("without a link", true))
}
