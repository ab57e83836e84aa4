// Package spool stores messages in the index shards. A spool holds the messages of a queue, or those that wait for
// delivery to a subscription of a topic.
//
// # Guarantees
//
//   - A [Request] is atomic and linearizable, and durable when it returns. All spools of an account are in one shard,
//     so one commit moves a message to another spool, or copies it to many.
//   - In a FIFO spool, a message is received only together with or after the removal of all earlier ones of its group.
//   - The work of a request does not depend on how many messages wait.
//   - No message expires while clock skew is suspected.
//
// # How it works
//
// A message is either visible or hidden until a deadline. A visible message that is the first of its message group has
// a position in the ready queue, called the line. A receive reads consecutive positions, so it never scans deleted
// rows. Hidden messages have timers. The spool's head row holds a lower bound on the earliest timer, and timers are
// scanned only once that time has passed.
//
// Concurrent requests of an account share one commit, which is conditional on the revisions of the head rows that it
// has read. In a cluster, all nodes pass the requests for a shard to one node, because their commits would conflict.
// That choice is only a hint: the conditions keep any number of writers correct.
//
// # Rows
//
// An id is a service, an account and a random part.
//
//	qu <service> <account>      the bytes that count for the quota
//	qh <id>                     the head
//	qr <id> m <number>          the state of a message
//	qr <id> b <number>          its body
//	qr <id> l <position>        the line: the number of a message
//	qr <id> t <time> <number>   a timer
//	qr <id> g <group>           the number of the last message of a FIFO group
//	qr <id> k <key>             a memo: the result of a request that may be repeated
//	qr <id> e <position>        the keys of the memos, in the order of their expiry
//
// # Out of scope
//
// Message contents, wire protocols, and authorization.
package spool
