// Package memory checks the server's bounds on memory and start-up time: on an empty store, under many concurrent large
// uploads and downloads, and while a long listing is read. The benchmark (go run ./integration/bench -scale) measures
// the same with a million objects, which takes minutes. The package has only tests.
package memory
