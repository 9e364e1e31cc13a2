// Package nginxconf parses the syntax of nginx's configuration, in which the snippets of an Ingress are written.
//
// It gives directives no meaning: the package ingress does. All functions are pure, and their work is linear in the text.
package nginxconf
