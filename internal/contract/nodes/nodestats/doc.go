// Package nodestats has the wire formats of a node's measurements, which agents write and servers read.
// Summary is the subset of Kubernetes' Summary (stats/v1alpha1) that Holt measures, with the same field names.
// Sample is Holt's own, for the history of metrics.
package nodestats
