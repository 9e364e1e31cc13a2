package silence

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sleep"
)

var (
	ownPod  = netip.MustParseAddr("10.42.1.5")
	peerPod = netip.MustParseAddr("10.42.2.5")
)

// fixture is the record of node1, with a simulated link to node2.
type fixture struct {
	*Record
	t *testing.T

	linkMu    sync.Mutex
	roundTrip time.Duration
	loss      float64
	random    *rand.Rand
	probes    int
}

func simulate(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, roundTrip: time.Millisecond, random: rand.New(rand.NewPCG(1, 2))}
		f.Record = New(Config{Node: "node1", Probe: f.probe, Log: slog.New(slog.DiscardHandler)})
		defer f.Close()
		f.setReady(corev1.ConditionTrue)
		test(f)
	})
}

func (f *fixture) probe(ctx context.Context, _ netip.Addr) bool {
	f.linkMu.Lock()
	f.probes++
	isLost := f.random.Float64() < f.loss
	roundTrip := f.roundTrip
	f.linkMu.Unlock()
	if isLost {
		<-ctx.Done()
	}
	return sleep.For(ctx, roundTrip)
}

func (f *fixture) setLink(roundTrip time.Duration, loss float64) {
	f.linkMu.Lock()
	defer f.linkMu.Unlock()
	f.roundTrip = roundTrip
	f.loss = loss
}

func (f *fixture) setReady(status corev1.ConditionStatus) {
	var nodes []*corev1.Node
	for _, n := range []string{"2", "1"} {
		nodes = append(nodes, &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: "node" + n},
			Spec:       corev1.NodeSpec{PodCIDRs: []string{"10.42." + n + ".0/24", "fd42:0:0:" + n + "::/64"}},
			Status: corev1.NodeStatus{
				Addresses:  []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2." + n}},
				Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: status}},
			},
		})
	}
	f.SetNodes(nodes)
}

func (f *fixture) wantAfter(delay time.Duration, want State) {
	f.t.Helper()
	time.Sleep(delay)
	synctest.Wait()
	if got := f.latest.Of(peerPod); got != want {
		f.t.Errorf("got %+v, want %+v", got, want)
	}
}

func (f *fixture) wantNoMoreProbes() {
	f.t.Helper()
	synctest.Wait()
	before := f.probes
	time.Sleep(time.Hour)
	if f.probes != before {
		f.t.Errorf("%d probes were sent without a reason", f.probes-before)
	}
}

func TestStateCoversAllAddressesOfANode(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setReady(corev1.ConditionUnknown)
		for addr, want := range map[string]bool{
			"10.42.2.0": true, "10.42.2.255": true, "fd42:0:0:2::9": true, "192.0.2.2": true,
			"10.42.3.0": false, "192.0.2.3": false, "1.1.1.1": false, ownPod.String(): false,
		} {
			if got := f.latest.Of(netip.MustParseAddr(addr)).Lost; got != want {
				t.Errorf("%s: lost is %t", addr, got)
			}
		}
		f.SetNodes(nil)
		f.wantAfter(0, State{})
		f.wantNoMoreProbes()
	})
}

func TestSuspectThatAnswersStaysHealthy(t *testing.T) {
	simulate(t, func(f *fixture) {
		_, replaced := f.latest.Get()
		f.Suspect(peerPod)
		f.wantAfter(time.Second, State{})
		f.wantNoMoreProbes()
		select {
		case <-replaced:
			t.Error("the proxies were told of a change")
		default:
		}
	})
}

func TestSuspectIsSilentUntilItAnswers(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setLink(time.Millisecond, 1)
		f.Suspect(peerPod)
		f.wantAfter(minSilence, State{Silent: true})
		f.wantAfter(5*time.Second, State{Silent: true, Unreachable: true})
		f.setLink(time.Millisecond, 0)
		f.wantAfter(2*probeInterval, State{})
		f.wantNoMoreProbes()
	})
}

func TestSilenceExpiresUnlessTheNodeIsLost(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setLink(time.Millisecond, 1)
		f.Suspect(peerPod)
		f.wantAfter(11*time.Second, State{})
		f.wantNoMoreProbes()
	})
}

func TestLostNodeIsDeadOnlyIfItsKernelIsSilent(t *testing.T) {
	simulate(t, func(f *fixture) {
		dead := State{Lost: true, Silent: true, Unreachable: true}
		f.setReady(corev1.ConditionUnknown)
		f.wantAfter(time.Minute, State{Lost: true})
		f.setLink(time.Millisecond, 1)
		f.wantAfter(pauseWhileLost+time.Second, dead)
		f.setReady(corev1.ConditionTrue)
		f.wantAfter(0, State{})
		f.wantNoMoreProbes()
	})
}

func TestUnreachableNodeIsDeadAsSoonAsItIsLost(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setLink(time.Millisecond, 1)
		f.Suspect(peerPod)
		time.Sleep(2500 * time.Millisecond)
		if f.latest.Of(peerPod).IsDead() {
			t.Error("the node is dead although the cluster has not lost it")
		}
		f.setReady(corev1.ConditionUnknown)
		if got := f.latest.Of(peerPod); !got.IsDead() {
			t.Errorf("the lost node is %+v", got)
		}
	})
}

func TestNodeThatAnswersAgainIsNotDeadOnceItIsLost(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setLink(time.Millisecond, 1)
		f.Suspect(peerPod)
		time.Sleep(2500 * time.Millisecond)
		f.setLink(time.Millisecond, 0)
		time.Sleep(2 * probeInterval)
		f.setReady(corev1.ConditionUnknown)
		f.wantAfter(0, State{Lost: true})
	})
}

func TestLossDoesNotKillALostNode(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setLink(200*time.Millisecond, 0.05)
		f.setReady(corev1.ConditionUnknown)
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		f.Follow(ctx, func(nodes Nodes) {
			if nodes.Of(peerPod).IsDead() {
				t.Error("the node was taken for dead")
			}
		})
	})
}

func TestAnswerDelayFollowsTheRoundTrip(t *testing.T) {
	simulate(t, func(f *fixture) {
		for _, c := range []struct{ roundTrip, want time.Duration }{
			{300 * time.Millisecond, 600 * time.Millisecond},
			{700 * time.Millisecond, maxAnswerDelay},
			{20 * time.Millisecond, minAnswerDelay},
		} {
			f.setLink(c.roundTrip, 0)
			f.Suspect(peerPod)
			time.Sleep(time.Minute)
			if got := f.latest.Of(peerPod); got.AnswerDelay() != c.want || got.IsLastChoice() {
				t.Errorf("a round trip of %s gives %+v, want a delay of %s", c.roundTrip, got, c.want)
			}
		}
	})
}

func TestOneSlowAnswerDoesNotMakeANodeDistant(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.setLink(300*time.Millisecond, 0)
		f.Suspect(peerPod)
		time.Sleep(250 * time.Millisecond)
		f.setLink(time.Millisecond, 0)
		f.wantAfter(time.Second, State{})
	})
}
