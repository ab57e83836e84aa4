package awsjson

import (
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// maxMembers limits the length of a list or map during decoding. It exceeds every action's own limit.
const maxMembers = 10 * query.MaxList

// Decoding costs in steps, the unit of the per-request work limit in iam.Budget. The largest valid request,
// PutMetricData, needs most of it.
const (
	stepsOfValue     = 8
	stepsOfContainer = 100 // a list, a map or a structure
)

// checkDecodingLimit returns an error if the body has too many values. It must run before decoding, because one byte of
// input can allocate a struct of hundreds of bytes. invalid is the exception to return.
func (r *Request) checkDecodingLimit(invalid errs.Reason) error {
	var steps, longest int
	if r.protocol == cborProtocol {
		steps = measureCBOR(r.body) // the decoder limits the lengths
	} else {
		steps, longest = measureJSON(r.body)
	}
	switch {
	case longest > maxMembers:
		return errs.New(errs.Invalid, invalid, "A list or a map of the request has more than %d members.", maxMembers)
	case !r.Who.Budget.Spend(steps):
		return errs.New(errs.Invalid, invalid, "The request has too many values. Send fewer items at a time.")
	}
	return nil
}

// measureJSON returns the steps of decoding a body, and the length of its longest array or object. It stops once
// the steps exceed any budget.
func measureJSON(body string) (steps, longest int) {
	commas := []int{0} // comma counts of the open arrays and objects
	for i, quoted := 0, false; i < len(body) && steps <= iam.RequestSteps; i++ {
		switch c, last := body[i], len(commas)-1; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			commas, steps = append(commas, 0), steps+stepsOfContainer
		case c == ']' || c == '}':
			// Keep the bottom entry even if the brackets are unbalanced.
			commas = commas[:max(last, 1)]
		case c == ',':
			commas[last]++
			steps, longest = steps+stepsOfValue, max(longest, commas[last]+1)
		}
	}
	return steps, longest
}

// measureCBOR is like measureJSON. It reads only the head of each data item (RFC 8949, section 3).
func measureCBOR(body string) (steps int) {
	const byteString, textString, array, pairs = 2, 3, 4, 5 // major types
	for body != "" && steps <= iam.RequestSteps {
		major, argument, size := body[0]>>5, uint64(body[0]&31), 1
		// 24 to 27 mean that the argument follows in 1, 2, 4 or 8 bytes.
		if argument >= 24 && argument <= 27 {
			size, argument = min(1+1<<(argument-24), len(body)), 0
			for _, b := range []byte(body[1:size]) {
				argument = argument<<8 | uint64(b)
			}
		} else if argument > 27 { // no length follows
			argument = 0
		}
		body = body[size:]
		switch major {
		case byteString, textString:
			body, steps = body[min(argument, uint64(len(body))):], steps+stepsOfValue
		case array, pairs:
			steps += stepsOfContainer
		default:
			steps += stepsOfValue
		}
	}
	return steps
}
