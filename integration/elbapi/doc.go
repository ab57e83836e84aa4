// Package elbapi tests the APIs of load balancers and their certificates against the real server, with simulated
// instances. It has only tests.
package elbapi
