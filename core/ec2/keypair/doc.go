// Package keypair stores the public keys of key pairs, with which users log in to instances. A private key that the
// package generates is returned once and not stored.
//
// # Guarantees
//
//   - Names are unique in an account. A key pair and its tags are created and removed in one commit.
//   - Fingerprints are the ones that AWS shows. For a generated RSA key it is the SHA-1 hash of the private key in
//     PKCS#8, for an imported one the MD5 hash of the public key, and for an ED25519 key the SHA-256 hash that OpenSSH
//     shows, in base64.
//   - Imported keys are RSA keys of 1024 to 16384 bits or ED25519 keys, in the format of OpenSSH, RFC 4716, PEM or DER.
//     All others are refused, so that a stored key can be written to a guest's authorized_keys unchanged.
//
// The package does not depend on instances.
//
// # Control shard rows
//
//	keypair.n<account><name>    the pair
//	keypair.i<account><id>      its name
package keypair
