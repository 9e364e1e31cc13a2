package harness

import (
	"math/rand/v2"
	"slices"
)

// Deck deals cards in a random order, and deals every card before any card comes again. It belongs to one goroutine.
type Deck[T any] struct {
	Cards []T
	left  []T
}

// Deal returns the next card. Cards must not be empty.
func (d *Deck[T]) Deal(random *rand.Rand) T {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.Cards)
		random.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	card := d.left[0]
	d.left = d.left[1:]
	return card
}
