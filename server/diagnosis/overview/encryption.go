package overview

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// checkEncryption warns about traffic that should be encrypted and is not. checkNodes reports the pairs that await a handshake.
func checkEncryption(r *Result, in Input) {
	checkPodEncryption(r, in)
	checkVolumeEncryption(r, in)
}

func checkPodEncryption(r *Result, in Input) {
	nodes := kinds.NodesObeyingEncryption(in.View)
	exposed := nodenet.ExposedNode(nodes)
	setting := kinds.PodEncryption(in.View)
	coversAll := setting == nodenet.EncryptAlways && len(nodes) > 1 && !nodenet.AlwaysEncrypt(nodes...)
	isWanted := coversAll || setting == nodenet.EncryptAuto && exposed != ""
	withoutKey := slices.IndexFunc(nodes, func(n *corev1.Node) bool { return n.Annotations[nodenet.OfferAnnotation] == "" })
	inTheClear := fmt.Sprintf("pod traffic is not encrypted, although node %s uses a public address for it", exposed)
	switch {
	case isWanted && withoutKey >= 0:
		name := nodes[withoutKey].Name
		r.add(holtapi.SeverityWarning, "", "node/"+name, "its pod traffic is not encrypted, because its agent could not save a WireGuard key",
			"journalctl -u 'holt@*'   # on "+name)
	case exposed != "" && setting == "":
		r.add(holtapi.SeverityWarning, "", "cluster", inTheClear+"; encryption starts once all machines are upgraded", upgradeCommand)
	case exposed != "" && setting == nodenet.EncryptNever:
		r.advise("", "cluster", inTheClear, "kubectl -n kube-system edit configmap "+nodenet.ConfigMap+"   # on a server")
	}
}

// checkVolumeEncryption warns about the first replicated volume that cannot be encrypted. The others on its nodes have the same
// cause, and a volume that only waits for its turn is no problem.
func checkVolumeEncryption(r *Result, in Input) {
	for o := range objects(in.View, copies.Store) {
		record := o.Value.(*copies.VolumeCopies)
		link := volumeutil.LinkOf(in.View, &record.Spec)
		if !link.NeedsEncryption() || record.Encryption().UsesTunnel() || nodenet.AlwaysEncrypt(link.Nodes[:]...) {
			continue
		}
		inTheClear := fmt.Sprintf("volumes are replicated between nodes %s and %s unencrypted", link.Nodes[0].Name, link.Nodes[1].Name)
		if node := nodenet.WithoutKernelWireGuard(link.Nodes[:]...); node != "" {
			cause := inTheClear + ", because node " + node + " has no WireGuard in its kernel: " + volumeutil.InstallWireGuard
			r.add(holtapi.SeverityWarning, "", "cluster", cause, "holt check   # on "+node)
			return
		}
		if record.Encryption() == copies.SwitchFailed {
			cause := inTheClear + ", because their copies could not connect through WireGuard: " + copies.AllowTunnelPorts + ", and try again"
			r.add(holtapi.SeverityWarning, "", "cluster", cause, "kubectl annotate volumecopies "+record.Name+" "+copies.EncryptionAnnotation+"-")
			return
		}
	}
}
