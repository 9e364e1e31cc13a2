// Package devicetainteviction deletes the pods whose allocated devices have a NoExecute taint that their claims do not
// tolerate, or no longer tolerate. A taint comes from the device's ResourceSlice or from a DeviceTaintRule.
//
// Each rule's condition EvictionInProgress has Kubernetes' reasons and messages. For a rule with the effect None it says
// once how many pods NoExecute would evict.
//
// The controller remembers only the pods that it has evicted for each rule, to count them in that condition.
package devicetainteviction
