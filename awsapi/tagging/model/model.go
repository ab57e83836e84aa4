// Package model contains the types of the Resource Groups Tagging API, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service resourcegroupstaggingapi
