// Package nodestats is the wire format of a node's /stats/summary, which agents write and servers read. It is the
// subset of Kubernetes' Summary (stats/v1alpha1) that Holt measures, with the same field names.
package nodestats
