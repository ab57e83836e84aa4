// Package usage tests the bill of a real cluster through a month of simulated time, against a model that knows only the
// calls and what they have changed.
package usage
