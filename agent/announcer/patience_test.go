package announcer

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor/neighbortest"
)

// stallTwelveTimes stalls whichever node holds the address, and returns the last holder.
func stallTwelveTimes(t *testing.T, n *network) *machine {
	holder := n.holder(t, 10*time.Second, "at the start")
	for range 12 {
		holder.stalled = true
		n.run(1400 * time.Millisecond)
		holder.stalled = false
		holder = n.holder(t, 3*time.Second, "after a stall")
	}
	if moves := n.events("Announced") - 1; moves != 1 {
		t.Fatalf("twelve stalls have moved the address %d times", moves)
	}
	return holder
}

func TestTimersAfterStalls(t *testing.T) {
	for name, fault := range map[string]func(*network, *machine){
		"the holder's agent is killed at once": func(_ *network, holder *machine) { holder.killed = true },
		"the holder is excluded at once":       func(_ *network, holder *machine) { holder.exclude(true) },
		"its power is cut after a calm time": func(n *network, holder *machine) {
			n.run(4 * time.Minute)
			holder.Cut = true
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(neighbortest.Faults{Suppresses: true}, 3, 1)
			fault(n, stallTwelveTimes(t, n))
			n.expect(t, 1400*time.Millisecond, name, 0)
		})
	}
}

func TestShortCutsDoNotKeepMovingTheAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(neighbortest.Faults{}, 3, 1)
		for range 12 {
			holder := n.holder(t, 8*time.Second, "between the cuts")
			holder.Cut = true
			n.run(2 * time.Second)
			holder.Cut = false
		}
		if takeovers := n.events("Announced") - 1; takeovers > 4 {
			t.Errorf("twelve cuts have caused %d takeovers", takeovers)
		}
	})
}

func TestStarvedNodesDoNotPassTheAddressAround(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(neighbortest.Faults{}, 3, 1)
		random := rand.New(rand.NewPCG(1, 2))
		n.expect(t, 10*time.Second, "at the start", 0)
		for range 400 { // ten minutes
			for _, m := range n.machines {
				m.stalled = !m.stalled && random.IntN(2) == 0
				m.serverDown.Store(random.IntN(2) == 0)
			}
			n.run(500*time.Millisecond + time.Duration(random.IntN(2000))*time.Millisecond)
		}
		if moves := n.events("Announced") - 1; moves > 3 {
			t.Errorf("the address has moved %d times", moves)
		}
	})
}
