package gossip

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

var (
	members = flag.Int("members", 40, "the size of TestManyMembers")
	quiet   = flag.Duration("quiet", 10*time.Second, "how long TestManyMembers looks for false losses, in virtual time")
)

type virtualMember struct {
	*Pool
	host *virtualHost
	stop func()
}

func virtualAddress(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 7946)
}

func startVirtual(t *testing.T, n *virtualNet, i int, known []string) virtualMember {
	host := n.add(virtualAddress(i))
	p, err := Start(Config{Name: fmt.Sprint("member/", i), Address: host.address.Addr().String(), Port: int(host.address.Port()),
		Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}, transport: host}, slog.New(slog.DiscardHandler))
	testkit.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	go p.Run(ctx, func() []string { return known })
	stop := sync.OnceFunc(func() {
		cancel()
		testkit.Must(t, p.Close())
	})
	t.Cleanup(stop)
	return virtualMember{p, host, stop}
}

// TestManyMembers runs three servers, which know all addresses, and agents, which know the servers.
func TestManyMembers(t *testing.T) {
	const servers = 3
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // probes and dials outlive their members
		var n virtualNet
		var addresses []string
		for i := range *members {
			addresses = append(addresses, virtualAddress(i).String())
		}
		var all []virtualMember
		await := func(what string, limit time.Duration, done func(virtualMember) bool) {
			t.Helper()
			began := time.Now()
			for slices.ContainsFunc(all, func(m virtualMember) bool { return !done(m) }) {
				time.Sleep(100 * time.Millisecond)
				if time.Since(began) > limit {
					t.Fatalf("%s: not within %s", what, limit)
				}
			}
			t.Logf("%s after %s", what, time.Since(began))
		}
		complete := func(m virtualMember) bool { return m.Size() == len(all) }
		for i := range *members {
			known := addresses[:servers]
			if i < servers {
				known = addresses
			}
			all = append(all, startVirtual(t, &n, i, known))
			time.Sleep(10 * time.Millisecond)
		}
		await("all members know each other", 5*time.Minute, complete)

		var changes []<-chan struct{}
		for _, m := range all {
			changes = append(changes, m.Changed())
		}
		time.Sleep(*quiet)
		for i, changed := range changes {
			select {
			case <-changed:
				t.Fatalf("member %d has lost a live member", i)
			default:
			}
		}

		victim := all[len(all)-1]
		all = all[:len(all)-1]
		victim.stop()
		await("all members miss the killed member", time.Minute, func(m virtualMember) bool { return !m.Alive(victim.name) })
		await("no other member is missing", 0, complete)

		all[0].stop()
		all[0] = startVirtual(t, &n, 0, addresses)
		await("a restarted server knows all members", time.Second, complete)
		if dials := all[0].host.dials.Load(); dials > maxJoins+2 { // the killed member, and one periodic exchange
			t.Errorf("the server's start took %d exchanges of the whole list", dials)
		}
	})
}
