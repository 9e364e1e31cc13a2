// Package jointoken has the form of the Secrets that hold join tokens. A Secret has only the hash of the token's secret.
// holt token creates, lists and deletes these Secrets, and a server reads them when a machine asks to join.
package jointoken
