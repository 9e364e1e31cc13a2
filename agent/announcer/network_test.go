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

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/grace"
	"github.com/holt-project/holt/internal/linux/neighbor/neighbortest"
)

// tick is the slowest tick.
const tick = tickInterval + tickJitter

// machine is a node in a simulated network. Its number is its rank.
type machine struct {
	*neighbortest.Port
	announcer  *Announcer
	node       corev1.Node
	stalled    bool // its messages wait
	killed     bool // its kernel refuses connections
	serverDown atomic.Bool
	events     map[string]int // by reason
}

// network needs synctest's clock.
type network struct {
	neighbortest.Switch
	machines  []*machine
	addresses int
}

func newNetwork(faults neighbortest.Faults, machines, addresses int) *network {
	n := &network{Switch: neighbortest.Switch{Faults: faults}, addresses: addresses}
	for i := range machines {
		n.machines = append(n.machines, &machine{Port: n.Plug(), events: map[string]int{}, node: corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a"},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: netip.AddrFrom4([4]byte{10, 3: byte(i)}).String()}},
				Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}}})
	}
	for i := range machines {
		n.start(i)
	}
	return n
}

// start gives a machine a new agent.
func (n *network) start(i int) {
	m := n.machines[i]
	a := New(Config{Own: func() *corev1.Node { return &m.node }, Record: func(_ corev1.ObjectReference, _, reason, _ string) { m.events[reason]++ },
		Check: func(context.Context) error {
			if m.serverDown.Load() {
				return errors.New("refused")
			}
			return nil
		}}, slog.New(slog.DiscardHandler))
	a.agentState = func(_ time.Time, node netip.Addr) grace.State {
		if n.machines[node.As4()[3]].killed {
			return grace.Exited
		}
		return grace.Unknown
	}
	send := func(sent neighbor.Message, also ...neighbor.MAC) error {
		n.Send(m.Port, sent, also...)
		return nil
	}
	for k := range n.addresses {
		ip := netip.AddrFrom4([4]byte{192, 0, 2, byte(k + 1)})
		a.update(entry(ip.String(), ip.String()))
		ad := a.addresses[ip]
		ad.nextRefresh = time.Now().Add(24 * time.Hour)
		ad.election = &election{address: ip, self: m.MAC, rank: i, send: func(sent neighbor.Message) { a.send(send, ad, sent) }}
		for _, other := range n.machines[:min(len(n.machines), frontRanks)] {
			ad.front = append(ad.front, other.MAC)
		}
	}
	m.announcer = a
	m.Inbox = nil
	m.stalled = false
	m.killed = false
}

// run lets time pass with the slowest ticks. It returns the running, connected machines that hold an address.
func (n *network) run(d time.Duration) (holders []int, held int) {
	for range d / tick {
		<-time.After(tick)
		for _, m := range slices.Backward(n.machines) {
			if !m.stalled && !m.killed {
				m.announcer.tick(context.Background(), time.Now())
			}
			for n.deliver() {
			}
		}
		synctest.Wait()
	}
	for i, m := range n.machines {
		for _, ad := range m.announcer.addresses {
			if ad.election.holds && !m.Cut && !m.stalled && !m.killed {
				holders = append(holders, i)
				held++
			}
		}
	}
	return slices.Compact(holders), held
}

func (n *network) deliver() (delivered bool) {
	for _, m := range n.machines {
		for !m.stalled && !m.killed && len(m.Inbox) > 0 {
			m.announcer.receive(received{message: m.Inbox[0]}, time.Now())
			m.Inbox = m.Inbox[1:]
			delivered = true
		}
	}
	return delivered
}

// expect lets time pass, and checks that one machine holds all addresses at its end.
func (n *network) expect(t *testing.T, after time.Duration, why string, want int) {
	t.Helper()
	if got, held := n.run(after); !slices.Equal(got, []int{want}) || held != n.addresses {
		t.Fatalf("%s: nodes %v hold %d addresses, want node %d", why, got, held, want)
	}
}

// holder lets time pass, and returns the only holder of the only address.
func (n *network) holder(t *testing.T, after time.Duration, why string) *machine {
	t.Helper()
	got, _ := n.run(after)
	if len(got) != 1 {
		t.Fatalf("%s: the holders are %v", why, got)
	}
	return n.machines[got[0]]
}

func (n *network) events(reason string) (count int) {
	for _, m := range n.machines {
		count += m.events[reason]
	}
	return count
}

func (n *network) serversDown(down bool) {
	for _, m := range n.machines {
		m.serverDown.Store(down)
	}
}

func (m *machine) exclude(excluded bool) {
	m.node.Labels = nil
	if excluded {
		m.node.Labels = map[string]string{corev1.LabelNodeExcludeBalancers: ""}
	}
}

// inEachNetwork runs a test under each fault of the switches, after node 0 has taken the only address.
func inEachNetwork(t *testing.T, machines int, test func(*testing.T, *network)) {
	for name, faults := range neighbortest.Networks {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(faults, machines, 1)
				n.expect(t, 2*time.Second, "all start together", 0)
				n.expect(t, 10*time.Second, "nothing happens", 0)
				test(t, n)
			})
		})
	}
}
