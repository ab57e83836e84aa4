// Package model contains the types of SNS, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service sns
