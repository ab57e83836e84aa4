// Package model contains the types of the IAM API, which awshttp/gen generates. Scalars are pointers; nil means a
// missing value.
package model

//go:generate go run ../../../awshttp/gen -service iam
