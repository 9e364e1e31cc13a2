// Package encryption encrypts and authenticates data on disk, with a ring of keys that can be rotated. It does not deal with
// files or servers itself.
//
//	message  format 1 | key ID 8 | nonce 24 | AES-256-GCM of the whole | tag 16
//	stream   format 2 | key ID 8 | salt 32  | chunks of 64 KiB, each AES-256-GCM with a tag of 16
//
// Each ciphertext is bound to a context, which the caller passes again to open it. So a ciphertext cannot be moved to
// another place.
//
// A key's secret is never used directly. HKDF-SHA256 derives the key's ID, a key for messages, and with a fresh salt a
// key for each stream.
//
// Messages use XAES-256-GCM (C2SP). It derives a key from the first half of a random 24-byte nonce, and uses the second
// half as the nonce. Plain AES-GCM with random nonces is safe for only 2^32 messages, which a busy log writes in days.
// Here the chance that two of 2^80 messages share a nonce is below 2^-32. A message or chunk is far below GCM's limit
// of 64 GiB.
//
// Streams use the STREAM construction of Hoang, Reyhanitabar, Rogaway and Vizár (2015). A chunk's nonce holds its
// number and a flag for the last chunk. So a truncated, reordered or extended stream does not open.
//
// Concurrency: a Ring never changes and may be used by any goroutine, as may a Holder. A writer or reader of a stream is
// used by one goroutine at a time.
package encryption
