package gossip_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.uber.org/goleak"

	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/testkit"
)

// A probe of a stopped member waits for its timeout, also after Shutdown.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

var key = bytes.Repeat([]byte{1}, 32)

const port = 27946

// address is one on the loopback that no other test has.
func address() string {
	id := uuid.New()
	return net.IPv4(127, 30+id[0]%60, id[1], 1+id[2]%250).String()
}

// member is a pool that runs.
type member struct {
	*gossip.Pool
	stop func()
}

func start(t *testing.T, name, address string, key []byte, known ...string) member {
	t.Helper()
	p, err := gossip.Start(gossip.Config{Name: name, Address: address, Port: port, Keys: [][]byte{key}}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { p.Run(ctx, func() []string { return known }) })
	stop := sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return member{p, stop}
}

// await waits for the condition, which only a change can bring about.
func (m member) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for {
		changed := m.Changed()
		if ok() {
			return
		}
		select {
		case <-changed:
		case <-time.After(time.Minute):
			t.Fatalf("%s: never", what)
		}
	}
}

func TestPool(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	a := address()
	b := address()
	c := address()
	hole, err := net.Listen("tcp", "127.0.0.1:0") // answers nothing, and must hold nobody up
	if err != nil {
		t.Fatal(err)
	}
	defer hole.Close()
	one := start(t, "server/1", a, key, hole.Addr().String(), a, b, net.JoinHostPort(c, strconv.Itoa(port)))
	if !one.Alive("server/1") || one.Alive("server/2") || one.Ping("server/2") {
		t.Error("a pool of one holds others than itself")
	}
	two := start(t, "server/2", b, key)
	three := start(t, "agent/3", c, key, a)
	for _, m := range []member{one, two, three} {
		for _, name := range []string{"server/1", "server/2", "agent/3"} {
			m.await(t, name+" joins", func() bool { return m.Alive(name) })
		}
	}
	if !one.Answers(t.Context(), "server/2") {
		t.Error("a living member does not answer")
	}
	for tries := 0; !one.Ping("agent/3"); tries++ { // a busy machine may answer late
		if tries == 100 {
			t.Fatal("a living member answers no ping")
		}
	}
	one.await(t, "the agent is listed", func() bool { return slices.Equal(one.Names("agent"), []string{"3"}) })
	two.stop()
	if one.Answers(t.Context(), "server/2") {
		t.Error("a member whose process has ended still answers")
	}
	one.await(t, "a dead member is noticed", func() bool { return !one.Alive("server/2") })
	if one.Ping("server/2") {
		t.Error("a dead member answers a ping")
	}
	start(t, "server/2", b, key) // it knows nobody: Run of the first finds it
	one.await(t, "a restarted member joins", func() bool { return one.Alive("server/2") })
	three.stop()
	one.await(t, "the next death is noticed", func() bool { return !one.Alive("agent/3") })
	start(t, "agent/3", address(), key, a)
	one.await(t, "a member comes back at another address", func() bool { return one.Alive("agent/3") })
}

func TestWrongKey(t *testing.T) {
	t.Parallel()
	a := address()
	b := address()
	c := address()
	one := start(t, "server/1", a, key, b, c)
	stranger := start(t, "server/2", b, bytes.Repeat([]byte{2}, 32), a)
	friend := start(t, "server/3", c, key, a)
	one.await(t, "a friend joins", func() bool { return one.Alive("server/3") })
	friend.await(t, "the friend knows", func() bool { return friend.Alive("server/1") })
	if one.Alive("server/2") || stranger.Alive("server/1") {
		t.Error("another key was accepted")
	}
}

func TestStartRefuses(t *testing.T) {
	t.Parallel()
	a := address()
	for name, key := range map[string][]byte{"no key": nil, "a short key": key[:16]} {
		if p, err := gossip.Start(gossip.Config{Name: "x", Address: a, Port: port, Keys: [][]byte{key}}, slog.New(slog.DiscardHandler)); err == nil {
			_ = p.Close()
			t.Errorf("%s was accepted", name)
		}
	}
	start(t, "x", a, key)
	if p, err := gossip.Start(gossip.Config{Name: "y", Address: a, Port: port, Keys: [][]byte{key}}, slog.New(slog.DiscardHandler)); err == nil {
		_ = p.Close()
		t.Error("one port was opened twice")
	}
}

func TestConfirm(t *testing.T) {
	at := address()
	witness := start(t, "agent/witness", at, key)
	witness.Answer(func(claim string) bool { return claim == "true" })
	asker := start(t, "agent/asker", address(), key, at)
	asker.await(t, "the witness is known", func() bool { return asker.Alive("agent/witness") })
	confirms := func(name, claim string, patience time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		return asker.Confirm(ctx, name, claim)
	}
	if !confirms("agent/witness", "true", time.Minute) {
		t.Error("a true claim is not confirmed")
	}
	if confirms("agent/witness", "false", 300*time.Millisecond) || confirms("agent/unknown", "true", 300*time.Millisecond) {
		t.Error("a false claim is confirmed, or an unknown member confirms")
	}
	asker.Answer(func(claim string) bool { return claim == "own" })
	if !confirms("agent/asker", "own", 0) || confirms("agent/asker", "true", 0) {
		t.Error("a member does not answer its own question at once")
	}
	witness.stop()
	asker.await(t, "the witness is given up", func() bool { return !asker.Alive("agent/witness") })
	start(t, "agent/other", at, key).Answer(func(string) bool { return true })
	if confirms("agent/witness", "true", 300*time.Millisecond) {
		t.Error("another member at the witness's address answers in its place")
	}
}

func TestPacketsCauseLittleGarbage(t *testing.T) {
	addressOfB := address()
	start(t, "b", addressOfB, key)
	a := start(t, "a", address(), key, addressOfB)
	a.await(t, "b has joined", func() bool { return a.Alive("b") })

	const pings = 500
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range pings {
		testkit.Await(t, "b answers a ping", func() bool { return a.Ping("b") })
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / pings; each > 32<<10 {
		t.Errorf("a ping and its answer allocate %d bytes", each)
	}
}
