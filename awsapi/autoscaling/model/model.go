// Package model contains the types of the Auto Scaling API, which awshttp/gen generates. Scalars are pointers; nil
// means a missing value.
package model

//go:generate go run ../../../awshttp/gen -service autoscaling
