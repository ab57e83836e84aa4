// Package region pairs this installation with one other, the peer, and carries the calls between the two.
//
// Each region has its own metadata store and master key, and keeps working while the other is unreachable. An account
// is shared once both operators have opted it in, and has the same ID in both regions. Its users, roles, policies and
// access keys are replicated from its home region to the other. Services transfer its data through an [Endpoint],
// and replicate its configuration as [Resources].
//
// # Guarantees
//
// The peer is not trusted, because it may have been compromised.
//
//   - Calls use TLS 1.3. Each side pins the public key that it learned during pairing.
//   - The peer reaches only the accounts that this region's operator has named, and never the operator's own.
//   - The peer knows the access keys of those accounts. So they are guarded: IAM denies every request that would weaken
//     their retention locks or KMS keys. The guard remains after unpairing, because the former peer still knows the
//     access keys. Only this region's operator can lift it.
//   - A home region that has gone back in time takes the identities of its replica, and no import revives a credential
//     that this region has revoked.
//   - [Service.Unpair], [Service.MakeHome] and [Service.Recover] need nothing from the peer.
//
// The package knows no buckets or snapshots.
package region
