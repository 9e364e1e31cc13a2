package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/harness"
)

// plan is a fault that is yet to be made.
type plan struct {
	kind kind
	// target indexes the hosts, servers first. With leader set, the leader is preferred.
	target int
	leader bool
	// after is the time from the beginning of the step, hold how long the fault lasts.
	after, hold time.Duration
	// relapses are the further outages of a flapping host.
	relapses []relapse
}

// relapse repeats a fault, some time after it was undone.
type relapse struct{ after, hold time.Duration }

// holds are the lengths of faults: blips that must cost nothing, and outages around and beyond each limit of the table.
var holds = [][2]time.Duration{
	{200 * time.Millisecond, 1500 * time.Millisecond},
	{3 * time.Second, 9 * time.Second},
	{13 * time.Second, 20 * time.Second},
	{13 * time.Second, 20 * time.Second},
}

// schedule deals the kinds like cards, so that every kind comes before any kind comes again.
type schedule struct {
	random *rand.Rand
	deck   harness.Deck[kind]
}

func faultNames() (names []string) {
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

// newSchedule takes the names of the kinds with commas between them, or "" for all kinds.
func newSchedule(seed uint64, only string) (*schedule, error) {
	s := &schedule{random: rand.New(rand.NewPCG(seed, 0))}
	names := faultNames()
	if only == "" {
		only = strings.Join(names, ",")
	}
	for name := range strings.SplitSeq(only, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("no fault is called %q; the faults are: %s", name, strings.Join(names, ", "))
		}
		s.deck.Cards = append(s.deck.Cards, kinds[i])
	}
	return s, nil
}

// next returns the faults of a step. A fault of a single host sometimes overlaps with a fault of another host.
func (s *schedule) next() []plan {
	first := s.plan(s.deck.Deal(s.random))
	second := s.plan(s.deck.Cards[s.random.IntN(len(s.deck.Cards))])
	if !first.kind.single() || !second.kind.single() || first.target == second.target || s.random.IntN(2) == 0 {
		first.leader = s.random.IntN(3) == 0
		return []plan{first}
	}
	second.after = s.between(0, 4*time.Second)
	return []plan{first, second}
}

func (s *schedule) plan(k kind) plan {
	hold := holds[s.random.IntN(len(holds))]
	p := plan{kind: k, target: s.random.IntN(servers), hold: s.between(hold[0], hold[1])}
	if k.reach == anyHost && s.random.IntN(3) == 0 {
		p.target = servers // the worker
	}
	if k.flaps() {
		p.relapses = s.relapses()
	}
	return p
}

// relapses come while stand-ins are starting or being removed, and last for about as long as it takes to lose or fence a node.
func (s *schedule) relapses() []relapse {
	relapses := make([]relapse, 2+s.random.IntN(2))
	for i := range relapses {
		relapses[i].after = s.between(200*time.Millisecond, 4*time.Second)
		relapses[i].hold = s.between(2*time.Second, 12*time.Second)
	}
	return relapses
}

func (s *schedule) between(shortest, longest time.Duration) time.Duration {
	return (shortest + time.Duration(s.random.Int64N(int64(longest-shortest)))).Round(100 * time.Millisecond)
}
