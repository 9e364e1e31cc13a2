// Package gateway is the conformance suite of the Gateway API, as a test binary. e2e/conformance/gateway/run runs it on a local cluster.
//
// It is a module of its own, so Holt does not depend on the suite's libraries. They have the versions of e2e/programs/operator,
// so both share the build cache.
package gateway
