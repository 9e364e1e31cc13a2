// Package nginxconf parses the syntax of nginx's configuration, in which the snippets of an Ingress are written.
//
// It does not interpret directives; package ingress does that. All functions are pure and take time linear in the length of
// the text.
package nginxconf
