package nodelifecycle_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// partition puts each node on a side. leading is the side that has a majority of the servers, if any side has.
type partition struct {
	sides   []int // by node
	leading int
}

const noSide = -1

// partitions returns all ways to split 1, 3 or 5 servers and up to 5 nodes. A server is on a side with nodes, on a side
// of servers only, or dead. Ways that differ only in names, or in servers that are in no majority, count once.
func partitions() (all []partition) {
	var sides [][]int
	for grown := [][]int{{0}}; len(grown[0]) <= 5; {
		sides = append(sides, grown...)
		var next [][]int
		for _, s := range grown {
			last := s[len(s)-1]
			next = append(next, append(slices.Clone(s), last+1))
			if last == 0 || count(s, last) < count(s, last-1) {
				next = append(next, append(slices.Clone(s), last))
			}
		}
		grown = next
	}
	for _, s := range sides {
		dead := slices.Max(s) + 2
		seen := map[int]bool{}
		for _, servers := range []int{1, 3, 5} {
			for _, places := range placements(servers, dead+1) {
				leading := noSide
				if middle := places[servers/2]; middle != dead && 2*count(places, middle) > servers {
					leading = middle
				}
				if !seen[leading] {
					seen[leading] = true
					all = append(all, partition{s, leading})
				}
			}
		}
	}
	return all
}

// placements returns all sorted ways to put servers into places.
func placements(servers, places int) (all [][]int) {
	if servers == 0 {
		return [][]int{nil}
	}
	for last := range places {
		for _, p := range placements(servers-1, last+1) {
			all = append(all, append(slices.Clone(p), last))
		}
	}
	return all
}

func count(all []int, value int) int {
	return len(slices.DeleteFunc(slices.Clone(all), func(v int) bool { return v != value }))
}

// check holds the partition for half a minute, and compares each pod's fate with docs/operate/outages.md.
func (p partition) check(t *testing.T) (err error) {
	w := weather{noLeader: p.leading == noSide, cut: map[[2]int]bool{}}
	for i, side := range p.sides {
		w.cut[[2]int{i, leader}] = side != p.leading
		w.cut[[2]int{leader, i}] = side != p.leading
		for j, other := range p.sides {
			w.cut[[2]int{i, j}] = side != other
		}
	}
	withNetwork(t, len(p.sides), func(n *network) {
		err = n.run(w, 30*time.Second)
		for i, side := range p.sides {
			runs := side == p.leading || 2*count(p.sides, side) > len(p.sides)
			replaced := side != p.leading && 2*count(p.sides, p.leading) >= len(p.sides)
			if err == nil && (n.runs(i) != runs || n.replaced(i) != replaced) {
				err = fmt.Errorf("the pod of node %d: runs %t, want %t; replaced %t, want %t", i, n.runs(i), runs, n.replaced(i), replaced)
			}
		}
	})
	return err
}

func allPartitions(t *testing.T) error {
	for _, p := range partitions() {
		if err := p.check(t); err != nil {
			return fmt.Errorf("%+v: %w", p, err)
		}
	}
	return nil
}

func TestAllPartitions(t *testing.T) {
	testkit.WithoutRace(t)
	if err := allPartitions(t); err != nil {
		t.Error(err)
	}
}

// storms tries networks that are no partitions and that change: single cuts in one direction, stale caches, late answers
// and new leaders.
func storms(t *testing.T, seeds uint64) (err error) {
	replaced := 0
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		seconds := func(limit int) time.Duration { return time.Duration(r.IntN(limit)) * time.Second }
		withNetwork(t, 2+r.IntN(4), func(n *network) {
			lag := map[int]time.Duration{}
			for i := range n.nodes {
				lag[i] = seconds(2) * time.Duration(r.IntN(16))
			}
			for phase := 0; phase < 8 && err == nil; phase++ {
				w := weather{noLeader: r.IntN(8) == 0, cut: map[[2]int]bool{}, lag: lag, delay: seconds(4) * time.Duration(r.IntN(4)/3)}
				for range r.IntN(4) {
					w.cut[[2]int{r.IntN(n.nodes+1) - 1, r.IntN(n.nodes+1) - 1}] = true
				}
				if victim := r.IntN(3); victim < n.nodes {
					w.cut[[2]int{victim, leader}] = true
					w.cut[[2]int{leader, victim}] = true
				}
				if r.IntN(4) == 0 {
					n.elect()
				}
				err = n.run(w, time.Second+seconds(20))
			}
			if n.replaced(0) {
				replaced++
			}
		})
		if err != nil {
			return fmt.Errorf("seed %d: %w", seed, err)
		}
	}
	if replaced == 0 {
		return errors.New("no storm has replaced a pod")
	}
	return nil
}

func TestStorms(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	if err := storms(t, 100); err != nil {
		t.Error(err)
	}
}
