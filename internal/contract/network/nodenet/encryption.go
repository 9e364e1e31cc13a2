package nodenet

import (
	"fmt"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// Encryption says which pairs of nodes encrypt their pod traffic. It is empty in a cluster that has never chosen.
type Encryption string

const (
	// EncryptAuto encrypts between two nodes if either has a public cluster address.
	EncryptAuto Encryption = "auto"
	// EncryptAlways encrypts between all nodes.
	EncryptAlways Encryption = "always"
	// EncryptNever leaves encryption to the agents' flag --wireguard.
	EncryptNever Encryption = "never"
)

const (
	// ConfigMap in kube-system has the cluster's Encryption under EncryptionKey.
	ConfigMap     = "holt-network"
	EncryptionKey = "encryption"
	// EncryptionAnnotation is the leader's copy of that setting on each Node. A new Node gets it together with its subnet, so
	// that the node never sends a packet before it knows the setting.
	EncryptionAnnotation = "holt.dev/encryption"
	// OfferAnnotation of a Node has the WireGuard key and endpoint of an agent that obeys EncryptionAnnotation.
	OfferAnnotation = "holt.dev/wireguard-offer"
	// ForcedAnnotation has the same value if the agent runs with --wireguard.
	ForcedAnnotation = "holt.dev/wireguard"
	// KernelAnnotation of a Node has the version of an agent whose WireGuard runs in the kernel. See nodesupport.Lacks.
	KernelAnnotation = "holt.dev/kernel-wireguard"
	// TrialAnnotation is set by the leader on each Node while EncryptAuto is in effect but not stored yet. During this trial, a
	// pair of nodes uses a plain path until its first handshake, even after a reboot. The value changes with the nodes' keys.
	TrialAnnotation = "holt.dev/encryption-trial"
	// TrialPassedAnnotation is the agent's copy of that value, once the node has shaken hands with all peers that need it.
	TrialPassedAnnotation = "holt.dev/encryption-trial-passed"
)

// Validate accepts the three settings.
func (e Encryption) Validate() error {
	if e != EncryptAuto && e != EncryptAlways && e != EncryptNever {
		return fmt.Errorf("%.40q is not valid; use auto, always or never", string(e))
	}
	return nil
}

// Covers reports whether the setting encrypts the traffic between two cluster addresses.
func (e Encryption) Covers(a, b netip.Addr) bool {
	isPublic := dualstack.IsPublic(a) || dualstack.IsPublic(b)
	return e == EncryptAlways || e == EncryptAuto && isPublic
}

// Setting returns the ConfigMap that records the setting.
func (e Encryption) Setting() *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: ConfigMap},
		Data:       map[string]string{EncryptionKey: string(e)},
	}
}

// ParseSetting reads the data of the ConfigMap. Along with an error it returns EncryptAuto, because a typo must not turn encryption off.
func ParseSetting(data map[string]string) (Encryption, error) {
	for key := range data {
		if key != EncryptionKey {
			return EncryptAuto, fmt.Errorf("%.40q is not a setting; the only key is %s", key, EncryptionKey)
		}
	}
	e := Encryption(strings.TrimSpace(data[EncryptionKey]))
	if err := e.Validate(); err != nil {
		return EncryptAuto, fmt.Errorf("%s: %w", EncryptionKey, err)
	}
	return e, nil
}
