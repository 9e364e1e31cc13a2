// Package crdspec validates CustomResourceDefinitions, with Kubernetes' rules and messages.
//
// Kubernetes' own packages check that a schema is structural, check its defaults and compile its CEL rules. The package
// that ties these together is not imported, because it links gRPC and OpenTelemetry's exporters.
//
// The work for one CRD is bounded; see the limits in schema.go and patterns.go. All functions are pure.
package crdspec
