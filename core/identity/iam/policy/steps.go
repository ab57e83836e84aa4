package policy

import (
	"slices"
	"strings"
)

// maxSteps limits the work of a decision to some milliseconds; a step takes a few nanoseconds. The work is the product
// of the sizes of the policies and of the request, and a tenant can choose both. A decision that needs more steps is an
// explicit deny.
const maxSteps = 2 << 20

// The costs of basic operations, in steps.
const (
	stepsOfItem  = 32  // a principal or a condition of a statement
	stepsOfParse = 24  // a number, a date or an address
	stepsOfKey   = 256 // the values of a condition key, which may have to be computed
	stepsOfRune  = 4   // building a pattern, for each character
)

// Steps returns the work of all decisions on r so far.
func (r *Request) Steps() int { return r.steps }

// begin starts a decision.
func (r *Request) begin() {
	r.end = r.steps + maxSteps
	if r.Limit > 0 {
		r.end = min(r.end, r.Limit)
	}
}

// charge charges steps to the work budget, and reports whether the decision may continue.
func (r *Request) charge(steps int) bool {
	if r.steps <= r.end {
		r.steps += steps
	}
	return r.steps <= r.end
}

// chargeText is like charge, with the cost of comparing a policy value with subject.
func (r *Request) chargeText(value, subject string) bool {
	// With two or more stars, matching has to search the subject.
	searches := strings.IndexByte(value, '*') != strings.LastIndexByte(value, '*')
	switch {
	case strings.IndexByte(value, '?') >= 0:
		return r.charge(stepsOfPattern(len(value), searches, subject))
	case searches:
		return r.charge(len(value) + len(subject))
	}
	return r.charge(1 + (len(value)+len(subject))/8) // package strings compares eight bytes at a time
}

// chargePattern is chargeText for a compiled pattern.
func (r *Request) chargePattern(p pattern, subject string) bool {
	searches := slices.Contains(p[slices.Index(p, wildMany)+1:], wildMany)
	return r.charge(stepsOfPattern(len(p), searches, subject))
}

// stepsOfPattern returns the steps of pattern.match. A pattern searches if it has a piece between two stars.
func stepsOfPattern(length int, searches bool, subject string) int {
	if searches {
		return length + len(subject)*(9+length/64)
	}
	return length + len(subject)
}
