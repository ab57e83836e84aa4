// Package model contains the types of Cost Explorer, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service ce
