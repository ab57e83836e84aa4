package testutil

import (
	"math/rand/v2"
	"testing"
)

func TestDeckDealsEveryKindBeforeItRepeatsOne(t *testing.T) {
	const kinds = 19
	var deck Deck
	random, seen := rand.New(rand.NewPCG(Seed(t, 0), 0)), map[int]bool{}
	for n := range 2 * kinds {
		if len(seen) != min(n, kinds) || deck.Complete() != (n >= kinds) {
			t.Fatalf("%d draws gave %d of %d kinds, and Complete is %t", n, len(seen), kinds, deck.Complete())
		}
		seen[deck.Draw(random, kinds)] = true
	}
}

func TestSeedPrefersTheFlagToTheEnvironment(t *testing.T) {
	t.Setenv("AUREOLE_TEST_SEED", "42")
	for flag, want := range map[uint64]uint64{0: 42, 7: 7} {
		if got := Seed(t, flag); got != want {
			t.Errorf("the seed is %d with the flag at %d, want %d", got, flag, want)
		}
	}
}
