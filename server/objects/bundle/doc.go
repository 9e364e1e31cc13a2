// Package bundle creates the built-in definitions of an API that Kubernetes publishes as custom resources, and Holt's class of that API.
//
// The definitions are embedded as the store keeps them: compressed and established. So a new cluster reads no schema and
// compiles no rule to create them. Holt creates them once, and never changes or restores them: users may apply other versions.
package bundle
