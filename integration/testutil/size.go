package testutil

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Size returns usual, or long in tests that are built with the tag long. Randomized tests use Size for their number
// of rounds, so that "make test" runs a sample and "make test-long" runs the full amount.
func Size[T any](usual, long T) T {
	if Long {
		return long
	}
	return usual
}

// Seed returns and logs the seed of a randomized test: chosen (the value of the test's flag) unless that is 0, else
// AUREOLE_TEST_SEED, else a new seed with the tag long, else 1. So a run in CI does not depend on luck, "make
// test-long" tries new cases, and "make search" can record one seed for a whole suite.
func Seed(t testing.TB, chosen uint64) uint64 {
	t.Helper()
	ofSuite, err := strconv.ParseUint(cmp.Or(os.Getenv("AUREOLE_TEST_SEED"), "0"), 10, 64)
	if err != nil {
		t.Fatalf("AUREOLE_TEST_SEED must be a number: %v", err)
	}
	seed := cmp.Or(chosen, ofSuite, Size(1, rand.Uint64N(1<<62)+1))
	t.Logf("seed %d", seed)
	return seed
}
