// Package platform holds the system calls and constants in which Linux and macOS differ, for code that runs on both.
// It also has [Network], through which a server reaches the operating system's network or a test's.
//
// It guarantees that an unsupported operation fails with an error, unless it is only a hint. With the build tag
// "portable", Linux gets the code for macOS, so that tests can run that code. Every layer may import the package, and
// the package imports nothing of the module.
package platform
