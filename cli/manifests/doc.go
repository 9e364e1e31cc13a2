// Package manifests reads objects from files, directories and the standard input, in the order of kubectl apply.
// It takes YAML and JSON in UTF-8 or UTF-16, and unpacks lists. It holds no state.
package manifests
