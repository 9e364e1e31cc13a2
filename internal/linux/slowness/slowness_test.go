package slowness_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/linux/slowness"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const ms = time.Millisecond

// minuteOf notes two waits a second for a minute, and takes them from the list in turn.
func minuteOf(w *slowness.Waits, waits ...time.Duration) slowness.Summary {
	for i := range 120 {
		time.Sleep(500 * ms)
		w.Note(waits[i%len(waits)])
	}
	return w.Summary()
}

func wantVerdict(t *testing.T, what, verdict, want string) {
	t.Helper()
	if !strings.Contains(verdict, want) || want == "" && verdict != "" {
		t.Errorf("%s: got %q, want %q", what, verdict, want)
	}
}

func TestVerdicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w, once slowness.Waits
		wantVerdict(t, "no sample", slowness.CPUVerdict(w.Summary())+slowness.SyncVerdict(w.Summary(), w.Summary()), "")
		once.Note(time.Hour)
		wantVerdict(t, "one stall", slowness.CPUVerdict(once.Summary())+slowness.SyncVerdict(once.Summary(), w.Summary()), "")
		starved := minuteOf(&w, 10*ms, 90*ms)
		wantVerdict(t, "a starved CPU", slowness.CPUVerdict(starved), "50ms on average and up to 90ms")
		quiet := minuteOf(&w, ms)
		wantVerdict(t, "a minute later", slowness.CPUVerdict(quiet)+slowness.SyncVerdict(quiet, quiet), "")
		writes := minuteOf(&w, 150*ms)
		wantVerdict(t, "a slow disk", slowness.SyncVerdict(writes, quiet), "slow fsync")
		wantVerdict(t, "writes that wait for the CPU", slowness.SyncVerdict(writes, starved), "")
		time.Sleep(slowness.Window + time.Second)
		wantVerdict(t, "old writes", slowness.SyncVerdict(w.Summary(), quiet), "")
	})
}

func TestConditionChangesRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w slowness.Waits
		var c slowness.Condition
		last := ""
		changes := 0
		for minute := range 60 {
			delay := ms
			if minute > 5 && minute < 40 && minute%3 == 0 {
				delay = time.Duration(50+minute) * ms
			}
			if message := c.Message(minuteOf(&w, delay)); message != last {
				last = message
				changes++
			}
		}
		if changes != 2 || last != "" {
			t.Errorf("%d changes, the last to %q", changes, last)
		}
	})
}

func TestCPUSeesAStallOfTheProcess(t *testing.T) {
	var cpu slowness.CPU
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { cpu.Run(ctx) })
	for cpu.Delays().Max < 300*ms {
		if err := exec.CommandContext(ctx, "sh", "-c", "kill -STOP $PPID; sleep 1; kill -CONT $PPID; sleep 0.1").Run(); err != nil {
			t.Fatal(err, cpu.Delays())
		}
	}
}

func TestPaths(t *testing.T) {
	for name, tc := range map[string]struct {
		goodBytes   int64 // before the setup
		setup, want string
	}{
		"good": {1, "true", ""},
		"lossy after good days": {5e6, `nft 'add table inet f; add chain inet f in { type filter hook input priority 0; };
			add rule inet f in tcp dport 6443 meta length > 500 numgen inc mod 8 == 3 drop'`, "of the packets to s2 are lost"},
		"congested": {1, "tc qdisc add dev lo root tbf rate 2mbit burst 3000 limit 200000", "a round trip to s2 takes"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := nstest.New(t)
			server := netip.MustParseAddrPort("127.0.0.1:6443")
			ns.Shell(t, "ip link set lo mtu 1280 gso_max_segs 1")
			listener := ns.Listen(t, server.String())
			connect := func() (near, far net.Conn) {
				near, err := ns.Dial(t.Context(), "tcp", server.String())
				if err == nil {
					far, err = listener.Accept()
				}
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					_ = near.Close()
					_ = far.Close()
				})
				return near, far
			}
			connect() // a quiet connection keeps the round trip of its start
			near, far := connect()
			send := func(size int64) (list slowness.Connections) {
				go func() { _, _ = near.Write(make([]byte, size)) }()
				_, err := io.CopyN(io.Discard, far, size)
				err = errors.Join(err, ns.Do(func() (err error) {
					list, err = slowness.List(func(to netip.AddrPort) bool { return to == server })
					return err
				}))
				if err != nil || len(list) != 2 {
					t.Fatal(list, err)
				}
				return list
			}
			earlier := send(tc.goodBytes)
			ns.Shell(t, tc.setup)
			wantVerdict(t, name, send(300_000).Paths(earlier)[server].Fault("s2"), tc.want)
		})
	}
}
