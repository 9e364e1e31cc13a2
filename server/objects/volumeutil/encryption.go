package volumeutil

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/kinds"
)

// Link is the network between the two nodes of a replicated volume.
type Link struct {
	// Nodes has nil in place of a node that does not exist.
	Nodes   [2]*corev1.Node
	setting nodenet.Encryption
}

// LinkOf returns the link between a volume's copies. Without two copies, it returns a link that needs no encryption.
func LinkOf(v fsm.View, spec *copies.Spec) Link {
	primary, standby := spec.Pair()
	if primary == nil {
		return Link{}
	}
	return linkBetween(v, primary.Node, standby.Node)
}

func linkBetween(v fsm.View, a, b string) Link {
	link := Link{Nodes: [2]*corev1.Node{Node(v, a), Node(v, b)}}
	if kinds.HasSafeDefaults(v) { // until then, some machine may ignore copies.EncryptionAnnotation
		link.setting = kinds.PodEncryption(v)
	}
	return link
}

// NeedsEncryption reports whether the cluster's setting covers the link.
func (l Link) NeedsEncryption() bool { return l.setting.CoversNodes(l.Nodes[0], l.Nodes[1]) }

// CanEncrypt reports whether the link needs encryption, and both nodes have WireGuard in their kernels. Userspace WireGuard
// will not do, because each restart of an agent would disconnect the copies.
func (l Link) CanEncrypt() bool {
	return l.NeedsEncryption() && nodenet.WithoutKernelWireGuard(l.Nodes[:]...) == ""
}

func (l Link) leaks() bool { return l.setting.LeaksVolume(l.Nodes[0], l.Nodes[1]) }

// ChooseEncryption sets the encryption of a record whose copies form a new pair. It must be stored together with that pair,
// because the first resync sends all of the volume's data.
func ChooseEncryption(v fsm.View, record *copies.VolumeCopies) {
	encryption := copies.Unencrypted
	if LinkOf(v, &record.Spec).CanEncrypt() {
		encryption = copies.Encrypted
	}
	record.SetEncryption(encryption)
}

// leakRefusal returns why a new copy on the node must not be paired with the volume's remaining copy, or "". The text follows
// the words "node NAME".
func leakRefusal(v fsm.View, node string, spec *copies.Spec) string {
	if spec.Mirror == nil {
		return ""
	}
	link := linkBetween(v, node, partnerOf(node, spec))
	if !link.leaks() {
		return ""
	}
	return "would replicate the volume across a public network unencrypted, because node " +
		nodenet.WithoutKernelWireGuard(link.Nodes[:]...) + " has no WireGuard in its kernel; " + InstallWireGuard
}

// InstallWireGuard is the next step for a node that cannot encrypt replicated volumes.
const InstallWireGuard = "install the kernel module wireguard there, and reboot"

// partnerOf returns the node that a new copy on the given node would be paired with. It is "" for a volume's first copy.
func partnerOf(node string, spec *copies.Spec) string {
	primary, standby := spec.Pair()
	if primary != nil && primary.MoveTo == node {
		return cmp.Or(standby.MoveTo, standby.Node)
	}
	return spec.Mirror.Primary
}
