// Package tokensecret fills Secrets of the type kubernetes.io/service-account-token with the token, the CA certificate
// and the namespace. It deletes a Secret whose service account was deleted or replaced, which revokes the token. A new
// Secret without a token waits 5 s for its account. The signer is deterministic, so plans stay pure.
//
// A token is replaced when its key is rotated out, and when a restore brings back a token of a dropped key.
//
// The controller holds no state.
package tokensecret
