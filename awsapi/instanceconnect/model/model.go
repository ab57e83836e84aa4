// Package model contains the types and the routes of EC2 Instance Connect, generated from AWS's API model.
package model

//go:generate go run ../../../awshttp/gen -service ec2-instance-connect
