// Package clusterroleaggregation fills each ClusterRole that has an aggregationRule with the rules of the selected
// ClusterRoles. This is how a label adds a role's rules to admin, edit or view.
//
// The controller holds no state.
package clusterroleaggregation
