// Package model contains the types and the routes of Route 53, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service route53
