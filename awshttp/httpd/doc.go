// Package httpd is the HTTP/1.1 server that the front ends share. It uses Fiber on fasthttp, with settings for large
// payloads.
//
// It guarantees that
//   - bodies are streamed and never held in memory as a whole, and the size of headers is limited;
//   - no client can make the server wait forever: a header has a total time limit, and bodies and responses have idle
//     time limits, which only progress extends;
//   - a client can read the response even if the server closes the connection without reading the whole request,
//     because some of the input is read and dropped first;
//   - no address can use all connections, or all of the memory for requests of unauthenticated callers;
//   - a request that [Admit] has admitted counts toward the limits of its account until the response has been sent or
//     the connection is closed, and holds no concurrency slot while it waits for the network;
//   - the address and the scheme of a request ([OriginOf]) come from its socket, and from its headers only if the peer
//     is a trusted proxy;
//   - requests that cannot be parsed and connections that exceed a limit get a response in the protocol of the front
//     end;
//   - Shutdown lets running requests finish, and closes their connections when its context is done.
//
// The package is independent of S3 and EC2: Config provides all responses. One Server can serve several listeners.
package httpd
