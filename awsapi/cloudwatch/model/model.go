// Package model contains the types of CloudWatch, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service cloudwatch
