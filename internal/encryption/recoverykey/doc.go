// Package recoverykey implements the key that opens a cluster's later backups without a new export of its key ring.
//
// A Key stays with the user, in an Export. The servers get its Recipient, with which they can seal ring keys but not open them.
//
//	sealed ring   format 1 | ID of the recovery key 8 | HPKE of the ring's JSON | HMAC-SHA256 of all before
//
// HPKE (RFC 9180) uses ML-KEM-768 with X25519, HKDF-SHA256 and AES-256-GCM. Anyone who has a public key can seal to it, so a
// Recipient also has a secret for the HMAC, which proves that a ring comes from the cluster. That secret decrypts nothing.
//
// See server/cluster/keyring/DESIGN.md for where sealed rings are stored, and which key opens what.
//
// Concurrency: no value changes once it is created.
package recoverykey
