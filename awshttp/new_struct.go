package awshttp

import "reflect"

// NewStruct returns a pointer to a new structure. P must be a pointer type.
//
// The functions that turn handlers into actions have pointers as their type arguments, and are not inlined. So Go
// compiles each function once, and not for each of a thousand actions, which would take megabytes of memory.
func NewStruct[P any]() P { return reflect.New(reflect.TypeFor[P]().Elem()).Interface().(P) }
