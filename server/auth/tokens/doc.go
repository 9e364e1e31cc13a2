// Package tokens issues the tokens of service accounts, and authenticates bearer tokens.
//
// A token is a JWT that the cluster signs with ES256. It is valid only while its account and its bound Pod, Secret or
// Node exist with the same UIDs. So no revocation list is needed. The package also accepts bootstrap tokens, and the
// tokens in Secrets of type kubernetes.io/service-account-token, which last as long as their Secret.
//
//	TokenRequest --Issuer--> JWT --Authenticator--> user
//	                 |                  |
//	                 +---- keys in the state: Secret kube-system/holt-service-account-keys
//
// Invariants:
//
//   - The keys are in a Secret of kube-system, like the CA key, so every server has the same keys. The first key signs,
//     and all keys verify.
//   - Every use of a token reads the state. Only signature checks are cached, for a bounded number of tokens, until the
//     keys change.
//   - A rejection that may be due to a stale view is checked again after Linearize.
//
// Concurrency: everything here may be used by any number of goroutines.
package tokens
