// Package namespace implements holt namespace, which backs up a namespace, and restores or copies it.
//
// It uses only the API, as the user who runs the command, so authorization and admission apply to everything that it writes.
package namespace
