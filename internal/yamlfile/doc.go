// Package yamlfile reads the YAML files that people write by hand.
//
// The Go type decides what a value means. A string gets the value as it is typed, so 0123456, 1.10 and yes stay text.
// Numbers and booleans mean what they mean to Kubernetes. Unknown keys, repeated keys and additional documents are errors.
//
// An error shows the line, the keys and the fix. It never shows a value, which may be a password.
package yamlfile
