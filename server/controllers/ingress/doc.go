// Package ingress keeps the IngressClass holt, writes the addresses of Holt's Ingresses, and reports their problems.
// It also explains why a site does not answer.
//
// Agents do not wait for this package, because they translate Ingresses themselves. It never writes to the Ingresses of
// other controllers.
package ingress
