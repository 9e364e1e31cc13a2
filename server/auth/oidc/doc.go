// Package oidc authenticates the ID tokens of OpenID Connect issuers. It is configured as kube-apiserver is: by flags, or
// by an AuthenticationConfiguration, which also limits anonymous requests.
//
// Invariants:
//   - No rule or mapping sees a token's claims before its signature, audience and times are checked.
//   - A token never yields a user or a group that begins with "system:", except system:authenticated.
//   - Each issuer's keys are fetched by its own goroutine. A request waits only if no known key verifies its token.
//   - An invalid configuration is an error at startup. Later it is logged, and the last valid configuration stays.
//   - The CEL environment is built only for a configuration with an expression.
//
// Any goroutine may use an Authenticator.
package oidc
