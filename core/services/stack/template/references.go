package template

import "strings"

// A dynamic reference, {{resolve:SERVICE:KEY}}, reads a parameter or a secret with the permissions of the stack. So
// only the stack's author may start one. Attributes, imports and Parameter Store values are data that other people may
// have written.
//
// References are resolved after all functions, because the CDK builds them with Fn::Join. By then the origin of a text
// is unknown. So the package keeps this invariant instead: every referenceStart in a value was written in the template
// or in a parameter. Data that contains one is rejected, and so is a concatenation that forms one.
const referenceStart = "{{resolve:"

// RejectReferences returns an error if data from outside the template contains a dynamic reference. source names the
// data in the message.
func RejectReferences(data any, source string) error {
	if countReferences(Text(data)) == 0 {
		return nil
	}
	return Invalid("Template error: %.300s contains a dynamic reference. A dynamic reference must start in the "+
		"template or in a stack parameter.", source)
}

func countReferences(texts ...string) (n int) {
	for _, text := range texts {
		n += strings.Count(text, referenceStart)
	}
	return n
}

func errAssembledReference() error {
	return Invalid("Template error: the text %s of a dynamic reference must not be assembled from variable values.",
		referenceStart)
}

// concatenate joins parts. It fails if that forms a referenceStart across a boundary between parts.
func concatenate(parts []string) (any, error) {
	text := strings.Join(parts, "")
	if countReferences(text) > countReferences(parts...) {
		return nil, errAssembledReference()
	}
	return text, nil
}

// joinLiterals returns the argument of Fn::Join with its adjacent literal items already joined, so that a template may
// split the start of a reference over several of them.
func joinLiterals(argument any) any {
	args := List(argument)
	// Only the delimiters "" and ":" get this treatment.
	if len(args) != 2 || args[0] != "" && args[0] != ":" {
		return argument
	}
	items, isList := args[1].([]any)
	if !isList {
		return argument
	}
	joined := []any{}
	for len(items) > 0 {
		literals := leadingScalars(items)
		if len(literals) == 0 {
			joined = append(joined, items[0])
		} else {
			joined = append(joined, strings.Join(literals, Text(args[0])))
		}
		items = items[max(len(literals), 1):]
	}
	return []any{args[0], joined}
}

// resolvePlain resolves {{resolve:ssm:...}} references, and leaves references to secrets unchanged.
func (s *Scope) resolvePlain(v any) (any, error) {
	return Resolve(v, func(service, key string) (any, error) {
		if service != "ssm" {
			return nil, nil
		}
		found, err := s.lookup(service, key)
		if err != nil {
			return nil, err
		}
		return found, s.left.spend(Size(found), 0)
	})
}

// Resolve returns a value with its dynamic references replaced by what find returns. A reference stays if find returns
// nil. find must limit the total size of its results.
func Resolve(v any, find func(service, key string) (any, error)) (any, error) {
	rest, ok := v.(string)
	if !ok {
		return mapChildren(v, func(child any) (any, error) { return Resolve(child, find) })
	}
	var parts []string
	for {
		before, after, _ := strings.Cut(rest, referenceStart)
		reference, after, closed := strings.Cut(after, "}}")
		if !closed {
			return concatenate(append(parts, rest))
		}
		service, key, _ := strings.Cut(reference, ":")
		found, err := find(service, key)
		if _, opaque := found.(Opaque); err != nil || opaque {
			return found, err
		}
		if found == nil {
			found = referenceStart + reference + "}}"
		}
		parts = append(parts, before, Text(found))
		rest = after
	}
}
