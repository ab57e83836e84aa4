package policy

import "strings"

// maxSteps limits the work of a decision to some milliseconds. The work is the product of the sizes of the policies and
// of the request, and a tenant can choose both. A decision that needs more steps is an explicit deny.
const maxSteps = 2 << 20

// affordText counts the steps of comparing a value of a policy with a subject, and reports whether the decision may go
// on.
func (r *Request) affordText(value, subject string) bool {
	if strings.IndexByte(value, '?') >= 0 {
		return r.affordPattern(len(value), subject)
	}
	r.steps += 1 + (len(value)+len(subject))/8 // package strings compares whole words
	return r.steps <= maxSteps
}

// affordPattern is affordText for a compiled pattern of the given length.
func (r *Request) affordPattern(length int, subject string) bool {
	r.steps += (length + len(subject)) * (1 + length/64)
	return r.steps <= maxSteps
}
