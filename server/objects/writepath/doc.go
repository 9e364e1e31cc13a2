// Package writepath defines what a create, an update and a delete do to an object. The API, the controllers' writer and
// the server's bootstrap all call it. Kubernetes has these rules in k8s.io/apiserver/pkg/registry/rest.
//
//	BeforeCreate -> mutating admission -> ValidateCreate -> validating admission -> CreateOp
//	BeforeUpdate -> mutating admission -> ValidateUpdate -> validating admission -> UpdateOp, or DeleteOp if Removable
//	BeforeDelete -> admission                                                    -> UpdateOp or DeleteOp
//
// Admission and the proposal stay with the callers. A rejected write returns an error with a Kubernetes Status.
//
// The functions are pure: the time and the UID are parameters. They may change the new object, but never the old one.
package writepath
