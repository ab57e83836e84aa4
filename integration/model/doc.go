// Package model is the randomized, model-based test across services.
//
// Each run starts a cluster of three nodes, a paired region and a remote tier under package cloudtest, with default
// settings. Tenants and an operator work concurrently, while nodes are partitioned, restarted and replaced. The model
// knows only what clients were told, and shares no code with the server. It checks five invariants:
//
//   - Acknowledged data stays readable, also in a restored backup.
//   - Revoked access stays revoked.
//   - Nothing is leaked or duplicated.
//   - "aureole status" is healthy only when that is true.
//   - Faults delay valid work, and do not fail it.
//
// To add a feature, add one file with an exported method of tenantFeatures or operatorFeatures that returns a workload.
// parameters_test.go is the smallest example. Then plant a bug in mutants.sh, to show that the workload can fail.
//
// A seed repeats the faults and each actor's choices, but not the scheduling of goroutines. So a failure prints the
// failing actor's history, and saves the whole history interleaved with the servers' log.
package model
