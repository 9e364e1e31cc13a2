package kinds

import (
	"fmt"
	"hash/fnv"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
)

// NetworkKey is the key of the ConfigMap that says which pod traffic is encrypted.
var NetworkKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: nodenet.ConfigMap}

// SafeDefaultsKey is the key of the ConfigMap that records that the cluster has received the safe defaults.
var SafeDefaultsKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: safedefaults.ConfigMap}

// HasSafeDefaults is false until all machines of an upgraded cluster have been upgraded.
func HasSafeDefaults(v fsm.View) bool {
	_, ok := v.Get(SafeDefaultsKey)
	return ok
}

// EncryptionIsOnTrial reports whether the default setting is in effect, but has not been stored yet. See nodenet.TrialAnnotation.
func EncryptionIsOnTrial(v fsm.View) bool {
	_, isStored := v.Get(NetworkKey)
	return !isStored && HasSafeDefaults(v)
}

// PodEncryption returns the setting that is in effect. It is empty if none is stored and the cluster's upgrade is not complete.
func PodEncryption(v fsm.View) nodenet.Encryption {
	if EncryptionIsOnTrial(v) {
		return nodenet.EncryptAuto
	}
	o, ok := v.Get(NetworkKey)
	if !ok {
		return ""
	}
	setting, _ := nodenet.ParseSetting(o.Value.(*corev1.ConfigMap).Data) // admission reports the error
	return setting
}

// NodesObeyingEncryption returns the nodes that the setting applies to, sorted by name.
func NodesObeyingEncryption(v fsm.View) (nodes []*corev1.Node) {
	for o := range v.List("nodes", "") {
		if node := o.Value.(*corev1.Node); nodenet.ObeysSetting(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// EncryptionTrial returns the value for nodenet.TrialAnnotation, or "" if there is no trial. It is a hash of the nodes that have
// to shake hands, so a node that has passed the trial must pass it again when another one joins or changes its key.
func EncryptionTrial(v fsm.View) string {
	if !EncryptionIsOnTrial(v) {
		return ""
	}
	hash := fnv.New64a()
	for _, node := range NodesObeyingEncryption(v) {
		fmt.Fprintln(hash, node.Name, node.Spec.PodCIDR, dualstack.NodeAddrs(node), node.Annotations[nodenet.OfferAnnotation])
	}
	return strconv.FormatUint(hash.Sum64(), 16)
}
