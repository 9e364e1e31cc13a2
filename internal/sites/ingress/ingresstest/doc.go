// Package ingresstest builds Ingresses and TLS Secrets for tests.
// Only tests import it.
package ingresstest
