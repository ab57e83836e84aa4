// Package opt converts the optional fields and the lists of AWS's API models. An absent field is a nil pointer.
package opt

// Value returns the value of an optional field, or the zero value.
func Value[T any](member *T) T {
	var zero T
	return Or(member, zero)
}

// Or returns the value of an optional field, or its default.
func Or[T any](member *T, byDefault T) T {
	if member == nil {
		return byDefault
	}
	return *member
}

// NonZero returns v as an optional field, which is nil if v is the zero value.
func NonZero[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}

// Map converts the items of a list. The result is never nil, because clients expect the element of an empty list.
func Map[From, To any](list []From, convert func(From) To) []To {
	out := make([]To, len(list))
	for i, item := range list {
		out[i] = convert(item)
	}
	return out
}
