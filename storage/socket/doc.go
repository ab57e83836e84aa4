// Package socket reads and writes TCP connections with less processor time than package net, for many small messages.
//
// It guarantees the results, errors and deadlines of package net. It needs nothing, and knows no protocol.
package socket
