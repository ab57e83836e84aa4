// Package kms implements the Key Management Service. It keeps master keys, which never leave it, and encrypts (seals)
// data keys with them.
//
// Within an account, a key is named by its id (a UUID), its ARN, an alias or the ARN of an alias. A shared key belongs
// to one account, and all accounts may use it. Rotation gives a key new material, which seals data keys from then on.
// The older material is kept, to open the data keys that it has sealed. Two kinds of keys are created on demand:
// alias/aws/s3 and alias/aws/ebs of each account, and ManagedKey, the system key, which belongs to no account.
//
// A key of another [Type] is a key pair that signs or encrypts, or a key for HMAC. Such a key seals no data keys and is
// never rotated. RSA key generation is queued fairly between accounts and limited to a share of the CPUs.
//
// Guarantees: key material is stored encrypted with the node key and is in plaintext only in memory. A data key is
// sealed with AES-256-GCM and bound to its master key, the version of the material and the caller's context. When a
// change returns, it is durable and every later call on this node sees it; other nodes see it once their watch has
// caught up. A disabled key neither seals nor opens.
//
// The package needs a store and the node's sealer. It is independent of the data that is encrypted and does not check
// permissions: callers pass what [Key.Request] returns, with the key's policy and grants, to package iam.
package kms
