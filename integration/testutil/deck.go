package testutil

import "math/rand/v2"

// Deck chooses among the kinds of fault of a randomized test. It first deals every kind once, in random order, so that
// a short run covers all kinds whatever its seed is. Later draws are independent, so that a kind can also follow
// itself. The zero value is ready to use.
type Deck struct {
	order []int
	dealt int
}

// Draw returns a number in [0, kinds). All calls must pass the same number of kinds.
func (d *Deck) Draw(random *rand.Rand, kinds int) int {
	if d.Complete() {
		return random.IntN(kinds)
	}
	if d.order == nil {
		d.order = random.Perm(kinds)
	}
	d.dealt++
	return d.order[d.dealt-1]
}

// Complete reports whether every kind has been drawn.
func (d *Deck) Complete() bool { return d.order != nil && d.dealt == len(d.order) }
