// Package failover decides which pods Holt replaces quickly when their node is lost. All other pods keep Kubernetes'
// toleration of 300 s, because an early end would not help them. docs/operate/outages.md has the table.
//
// Admission and the node lifecycle controller share these rules. The functions are pure.
package failover
