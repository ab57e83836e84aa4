// Package model contains the types and the routes of Data Lifecycle Manager, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service dlm
