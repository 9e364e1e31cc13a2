// Package ingress keeps the IngressClass holt, writes the addresses of Holt's Ingresses, and reports their problems.
// It also explains why a site does not answer.
//
// Agents do not wait for this package: they translate Ingresses themselves. Ingresses of other controllers are not written.
package ingress
