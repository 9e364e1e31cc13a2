// Package gate is the HTTP handler that browsers talk to, both in the local relay that "holt console" runs and on the
// servers' console port.
//
// The console keeps its token in browser storage, where any script from the same origin could read it. The gate therefore
// ensures that no untrusted content runs in that origin:
//
//   - Cross-origin requests are rejected, unless they navigate a whole tab to the console or to its OIDC callback.
//   - Proxy subresources are blocked, and so are all of Holt's own API paths that the console does not use.
//   - API responses are sandboxed and never cached, and their cookies and CORS headers are removed.
//   - Only a fixed list of request headers is forwarded to the API, so a browser cannot impersonate another user.
//
// A Gate is stateless and safe for concurrent use.
package gate
