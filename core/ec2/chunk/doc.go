// Package chunk stores the content of snapshots. A map records which chunk holds each block of a disk. It is writable
// while open, and immutable once sealed. A chunk is a compressed and optionally encrypted block in the object store.
// Blocks with the same content and [Key] are deduplicated into one chunk.
//
// # Guarantees
//
//   - A block that [Store.Write] has accepted is durable. A sealed map never changes.
//   - Blocks of zeros take no space.
//   - Maps do not depend on one another: they can be deleted in any order. After [Store.Delete] and [Store.Collect],
//     exactly the chunks that another map needs are left.
//   - A block is compared with its hash before it is returned. Corruption is reported as [ErrDamaged].
//   - A write verifies an existing chunk before reusing it, and replaces it if it is corrupt. Trusting the hash alone
//     would spread the corruption to new snapshots.
//   - A process may be killed anywhere, and several may use a Store at once: every commit checks what it has read,
//     and the name of an object is never used twice. An object is recorded as garbage before its upload, and the commit
//     that references it removes that record, so a crash leaks no object.
//
// # Rows
//
// A map is divided into pages of 256 blocks. Maps share pages, and pages share chunks; both have reference counts. So a
// map that differs little from its parent costs one small row for each 128 MiB, and the pages that differ.
//
//	chunk.h<map>           the state of a map: open, sealed or deleting
//	chunk.m<map>/<number>  the id of a page
//	chunk.p<page>          the hashes of its blocks
//	chunk.r<page>          how many maps have it
//	chunk.c<hash>          how many blocks of pages have it, and the name of its object
//	chunk.d<hash>          the object that a read has found damaged
//	chunk.g<object>        an object that no chunk has, and the map for which it is being uploaded, if any
//
// # Out of scope
//
// It is independent of accounts, volumes, and the formats of disk files.
package chunk
