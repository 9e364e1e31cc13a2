package grace

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestGrowsAndShrinks(t *testing.T) {
	var p Period
	now := time.Unix(1000, 0)
	stall := func(d time.Duration) func() { return func() { p.Stalled(now, d) } }
	adopt := func(d time.Duration) func() { return func() { p.Adopt(now, d) } }
	overtaken := func() { p.Overtaken(now) }
	for _, step := range []struct {
		why   string
		after time.Duration
		event func()
		want  time.Duration
	}{
		{"an outage", 0, stall(time.Minute), 0},
		{"the takeover during that outage", time.Second, overtaken, 0},
		{"a stall", 0, stall(time.Second), 2 * time.Second},
		{"the takeover during that stall", 0, overtaken, 2 * time.Second},
		{"a shorter stall", 0, stall(time.Second / 2), 2 * time.Second},
		{"a calm half minute", 30 * time.Second, adopt(0), 1500 * time.Millisecond},
		{"the echo of the own time", 0, adopt(1510 * time.Millisecond), 1500 * time.Millisecond},
		{"a takeover", 0, overtaken, 3 * time.Second},
		{"another machine's time", 0, adopt(5 * time.Second), 5 * time.Second},
		{"too long a time", 0, adopt(time.Hour), 8 * time.Second},
		{"eight calm minutes", 8 * time.Minute, adopt(0), 0},
		{"a takeover in a calm cluster", time.Hour, overtaken, time.Second},
	} {
		now = now.Add(step.after)
		step.event()
		if p.Extra(now) != step.want {
			t.Fatalf("after %s the extra time is %s, want %s", step.why, p.Extra(now), step.want)
		}
	}
}

func TestAnOpenPortIsAliveAndAClosedOneHasExited(t *testing.T) {
	stalled, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
	if err != nil {
		t.Fatal(err)
	}
	port := netip.MustParseAddrPort(stalled.Addr().String())
	p := Processes{Ports: func() []netip.AddrPort { return []netip.AddrPort{port} }}
	if p.State(time.Now(), port.Addr().Next()) != Exited {
		t.Error("a machine outside the cluster is awaited")
	}
	ticks := time.Tick(10 * time.Millisecond)
	for range 60 {
		if p.State(<-ticks, port.Addr()) == Exited {
			t.Fatal("a stalled process counts as exited")
		}
	}
	for deadline := time.Now().Add(time.Minute); p.State(<-ticks, port.Addr()) != Alive; {
		if time.Now().After(deadline) {
			t.Fatal("a stalled process does not count as alive")
		}
	}
	if err := stalled.Close(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); p.State(<-ticks, port.Addr()) != Exited; {
		if time.Now().After(deadline) {
			t.Fatal("the end of the process is not noticed")
		}
	}
}
