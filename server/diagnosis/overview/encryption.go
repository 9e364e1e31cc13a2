package overview

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/kinds"
)

// checkEncryption warns about pod traffic that should be encrypted and is not. checkNodes reports the pairs that await a handshake.
func checkEncryption(r *Result, in Input) {
	var inside, withoutOffer []string
	var public string
	allForced := true
	for o := range objects(in.View, "nodes") {
		node := o.Value.(*corev1.Node)
		addrs := dualstack.NodeAddrs(node)
		if len(addrs) == 0 || NodeVersion(node) == "" || nodenet.IsOutside(node) {
			continue
		}
		inside = append(inside, node.Name)
		allForced = allForced && node.Annotations[nodenet.ForcedAnnotation] != ""
		if node.Annotations[nodenet.OfferAnnotation] == "" {
			withoutOffer = append(withoutOffer, node.Name)
		}
		if public == "" && dualstack.IsPublic(addrs[0]) {
			public = node.Name
		}
	}
	setting := kinds.PodEncryption(in.View)
	isExposed := public != "" && len(inside) > 1 && !allForced
	isWanted := setting == nodenet.EncryptAuto && isExposed || setting == nodenet.EncryptAlways && len(inside) > 1 && !allForced
	inTheClear := fmt.Sprintf("pod traffic is not encrypted, although node %s uses a public address for it", public)
	switch {
	case isWanted && len(withoutOffer) > 0:
		r.add(whyapi.Warning, "", "node/"+withoutOffer[0],
			"its pod traffic is not encrypted, because its agent is too old or could not save a WireGuard key", upgradeCommand)
	case isExposed && setting == "":
		r.add(whyapi.Warning, "", "cluster", inTheClear+": allow the WireGuard port between the nodes, and turn encryption on", nodenet.TurnOnCommand)
	case isExposed && setting == nodenet.EncryptNever:
		r.advise("", "cluster", inTheClear, "kubectl -n kube-system edit configmap "+nodenet.ConfigMap+"   # on a server")
	}
}
