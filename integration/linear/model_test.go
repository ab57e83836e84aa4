package linear

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// kind is the kind of an operation.
type kind uint8

const (
	read   kind = iota // GET, HEAD or LIST
	write              // PUT or CompleteMultipartUpload
	remove             // DELETE
)

// request is the input of an operation. Values are unique, so a value stands for its ETag; 0 is no object.
type request struct {
	kind        kind
	key         string
	value       int  // of a write
	ifNoneMatch bool // only if there is no object
	ifMatch     int  // only if the object has this value; 0 is no condition
	how         string
}

// response is the output of an operation.
type response struct {
	outcome outcome
	value   int // of a read
}

type outcome uint8

const (
	done    outcome = iota
	failed          // the condition was false: 412, or 404 for If-Match on a missing key
	refused         // 409: another request was faster; nothing happened
	unknown         // no response
)

// model returns the model of one key. The state is the key's value.
func model() porcupine.Model {
	m := porcupine.NondeterministicModel{
		Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
			byKey := map[string][]porcupine.Operation{}
			for _, op := range history {
				key := op.Input.(request).key
				byKey[key] = append(byKey[key], op)
			}
			var parts [][]porcupine.Operation
			for _, part := range byKey {
				parts = append(parts, part)
			}
			return parts
		},
		Init: func() []any { return []any{0} },
		Step: func(state, input, output any) []any { return step(state.(int), input.(request), output.(response)) },
		DescribeOperation: func(input, output any) string {
			return fmt.Sprintf("%+v -> %+v", input, output)
		},
		DescribeState: func(state any) string { return fmt.Sprint(state) },
	}
	return m.ToModel()
}

// step returns the possible states after an operation, or none if the output is impossible in the given state.
func step(have int, in request, out response) []any {
	if in.kind == read {
		if out.outcome == unknown || out.value == have {
			return []any{have}
		}
		return nil
	}
	holds := true
	if in.ifNoneMatch {
		holds = have == 0
	} else if in.ifMatch != 0 {
		holds = have == in.ifMatch
	}
	next := in.value
	if in.kind == remove {
		next = 0
		if in.ifMatch != 0 && have == 0 && out.outcome == done {
			return []any{0} // nothing to delete: Amazon sometimes reports success
		}
	}
	switch out.outcome {
	case done:
		if holds {
			return []any{next}
		}
	case failed:
		if !holds {
			return []any{have}
		}
	case refused:
		return []any{have}
	case unknown:
		if holds {
			return []any{have, next}
		}
		return []any{have}
	}
	return nil
}
