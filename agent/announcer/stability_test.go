package announcer

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/neighbor"
)

// machine is an Announcer with one address, whose messages wait while it is stalled.
type machine struct {
	announcer  *Announcer
	election   *election
	inbox      []neighbor.Message
	stalled    bool
	serverDown atomic.Bool
}

// pair is a holder with the lower MAC and a standby. It needs synctest's clock.
type pair [2]machine

func (p *pair) start(i int) {
	m, ip := &p[i], netip.MustParseAddr("192.0.2.1")
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a"},
		Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}}
	m.announcer = New(Config{Own: func() *corev1.Node { return node }, Record: func(corev1.ObjectReference, string, string, string) {},
		Check: func(context.Context) error {
			if m.serverDown.Load() {
				return errors.New("refused")
			}
			return nil
		}}, slog.New(slog.DiscardHandler))
	m.election = &election{address: ip, self: neighbor.MAC{2, byte(i)}, rank: i, send: func(sent neighbor.Message) {
		sent.Peer = m.election.self
		p[1-i].inbox = append(p[1-i].inbox, sent)
	}}
	m.announcer.addresses[ip] = &address{election: m.election, candidates: candidatesOf(entry("web", ip.String()), ip), refresh: time.Now().Add(time.Hour)}
	m.inbox, m.stalled = nil, false
}

// expect lets time pass, and compares the machines that hold the address at its end.
func (p *pair) expect(t *testing.T, after time.Duration, why string, want ...int) {
	t.Helper()
	for range after / tickInterval {
		<-time.After(tickInterval)
		for i := range p {
			if m := &p[i]; !m.stalled {
				for ; len(m.inbox) > 0; m.inbox = m.inbox[1:] {
					m.announcer.receive(received{message: m.inbox[0]}, time.Now())
				}
				m.announcer.tick(t.Context(), time.Now())
			}
		}
		synctest.Wait()
	}
	if got := slices.DeleteFunc([]int{0, 1}, func(i int) bool { return !p[i].election.holds || p[i].stalled }); !slices.Equal(got, want) {
		t.Fatalf("%s: the holders are %v, want %v", why, got, want)
	}
}

func withPair(t *testing.T, test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{}
		p.start(0)
		p.start(1)
		p.expect(t, 10*time.Second, "at the start", 0)
		test(t, p)
	})
}

func TestStalledHolderDoesNotTakeTheAddressBack(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p[0].stalled = true
		p.expect(t, 2*time.Second, "the holder stalls", 1)
		p[0].stalled = false
		for range 20 {
			p.expect(t, tickInterval, "the former holder runs again", 1)
		}
	})
}

func TestAddressStaysThroughAnOutageOfTheServers(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		for _, step := range [][2]bool{{true, false}, {true, true}, {true, true}, {true, true}, {true, false}, {false, false}, {false, false}} {
			p[0].serverDown.Store(step[0])
			p[1].serverDown.Store(step[1])
			p.expect(t, 3*time.Second, "the holder loses the servers first, and finds them last", 0)
		}
		p[0].serverDown.Store(true)
		p.expect(t, 7*time.Second, "only the holder reaches no server", 1)
	})
}

func TestAddressWaitsForTheNextAgent(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p[0].election.pause()
		p[0].stalled = true
		p.expect(t, 8*time.Second, "the agent restarts")
		p.start(0)
		p.expect(t, 2*tickInterval, "the next agent has started", 0)
		p.expect(t, time.Minute, "later", 0)
		p[0].election.pause()
		p[0].stalled = true
		p.expect(t, 12*time.Second, "no next agent comes", 1)
	})
}
