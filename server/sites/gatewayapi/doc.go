// Package gatewayapi holds the built-in Gateway API CRDs, and the GatewayClass holt.
//
// The CRDs are from the standard channel of sigs.k8s.io/gateway-api, by The Kubernetes Authors, under
// definitions/LICENSE. After a change of the module's version, regenerate them:
//
//	go test ./server/sites/gatewayapi -rewrite
package gatewayapi
