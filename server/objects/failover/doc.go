// Package failover decides which pods Holt replaces quickly when their node is lost. All other pods keep Kubernetes'
// toleration of 300 s, because evicting them early would not help. See the table in docs/operate/outages.md.
//
// Admission and the node lifecycle controller share these rules. The functions are pure.
package failover
