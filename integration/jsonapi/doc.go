// Package jsonapi uses boto3 against the real server to test the services of the JSON protocol and the isolation of
// accounts. It has only tests.
package jsonapi
