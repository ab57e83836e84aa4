// Package volumeio runs the data path of a host's mirrored volumes in a helper process, "aureole volume-io", so that
// guests keep reading and writing while the server restarts.
//
// The helper decides nothing, holds no key of the cluster and listens on no port. The server authenticates and
// authorizes each connection, from an emulator or from another host, and then passes the socket to the helper. The
// helper calls back when a mirror must be recorded as stale. While no server responds, a volume whose mirror fails
// completes no write.
//
// The server starts the helper on demand. The helper exits when it has no server, no guest and no mirror to receive. If
// it is killed, the guests are paused until the next one has their volumes open. They lose nothing, because completed
// writes are in the kernel's page cache.
//
// A helper outlives upgrades of the server, so the messages between the two may only gain fields.
package volumeio
