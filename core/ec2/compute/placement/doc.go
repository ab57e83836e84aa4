// Package placement decides which hosts run an instance and store a volume. It reads the hosts from a transaction, lets
// package schedule rank them, and changes the records that it is given. The caller writes those records in the same
// transaction.
//
// # Guarantees
//
//   - Capacity that one call has reserved is not offered again within the transaction. The commit checks the capacity
//     once more.
//   - A volume changes its host only to the host of a mirror that is in sync.
//
// # Out of scope
//
// The package commits nothing, and knows neither requests nor how hosts copy data.
package placement
