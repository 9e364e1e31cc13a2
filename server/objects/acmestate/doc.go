// Package acmestate defines the objects in which ACME keeps its state, and reads them from a view.
//
// The settings and the records are Secrets in kube-system, out of the reach of a site's namespace. Only
// server/controllers/acme writes records. Nothing here contacts a CA.
package acmestate
