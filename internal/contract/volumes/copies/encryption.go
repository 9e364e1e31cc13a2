package copies

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// EncryptionAnnotation of a replicated volume's record holds its Encryption. The leader writes it. It is not a part of the
// Spec, because an agent of v0.4.0 would drop it from there, and admission would then reject all of that agent's writes.
const EncryptionAnnotation = "volumes.holt.dev/encryption"

// Encryption says whether the copies of a replicated volume connect through WireGuard.
type Encryption string

const (
	// Unencrypted copies connect the cluster addresses of their nodes, unless the agents run with --wireguard.
	Unencrypted Encryption = ""
	// Switching copies are reconnecting through WireGuard. At most one volume is Switching at a time.
	Switching Encryption = "switching"
	// Encrypted copies connect the addresses that their nodes have in the pod network, which WireGuard carries.
	Encrypted Encryption = "on"
	// SwitchFailed copies could not connect through WireGuard, and are unencrypted until the leader tries again.
	SwitchFailed Encryption = "failed"
)

// AllowTunnelPorts is the next step for a volume whose switch has failed.
const AllowTunnelPorts = "allow TCP ports 17000 to 19999 from the pod range in the firewalls of both nodes"

// UsesTunnel reports whether the agents must connect the copies through WireGuard.
func (e Encryption) UsesTunnel() bool { return e == Switching || e == Encrypted }

// Encryption returns the value of EncryptionAnnotation.
func (v *VolumeCopies) Encryption() Encryption {
	return Encryption(v.Annotations[EncryptionAnnotation])
}

// SetEncryption sets or removes EncryptionAnnotation.
func (v *VolumeCopies) SetEncryption(e Encryption) {
	if e == Unencrypted {
		delete(v.Annotations, EncryptionAnnotation)
		return
	}
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, EncryptionAnnotation, string(e))
}

// Pair returns the primary's copy and its peer. Both are nil unless the volume is replicated and has two copies.
func (s *Spec) Pair() (primary, standby *Copy) {
	if s.Mirror == nil {
		return nil, nil
	}
	return s.active(s.Mirror.Primary)
}
