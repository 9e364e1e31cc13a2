// Package bundle creates the built-in CRDs of an API that Kubernetes publishes as custom resources, and Holt's class of that API.
//
// The CRDs are embedded as the store keeps them: compressed and established. A new cluster therefore reads no schema and
// compiles no rule to create them. Holt creates them once, and never changes or restores them: users may apply other versions.
package bundle
