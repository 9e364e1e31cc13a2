// Package clusterkeys reads and writes the Secret with the cluster's CA and its gossip key.
//
// During a rotation a key has a second value: first "next.NAME", which is trusted but does not sign yet, and then
// "old.NAME", which is still trusted but has stopped signing. NAME always has the value that signs. The front proxy's Secret
// has the same form.
//
// The functions keep no state.
package clusterkeys
