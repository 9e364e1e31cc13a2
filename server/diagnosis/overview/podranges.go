package overview

import (
	"fmt"
	"math"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
)

const subnetsWarnPercent = 80

// checkPodRanges warns before the pod ranges are full. checkNodes reports a node without a subnet.
func checkPodRanges(r *Result, in Input) {
	first := in.Diagnoses.PodRanges
	ranges := kinds.PodRanges(in.View, first)
	for _, family := range first {
		var used, all float64
		for _, p := range ranges.AllFor(family.Addr()) {
			all += subnetsIn(p)
		}
		for o := range objects(in.View, "nodes") {
			if subnet := dualstack.PodSubnets(o.Value.(*corev1.Node)).For(family.Addr()); ranges.Covers(subnet) {
				used += subnetsIn(subnet)
			}
		}
		if 100*used >= subnetsWarnPercent*all {
			r.add(holtapi.SeverityWarning, "", "cluster", fmt.Sprintf("nodes use %.0f of the %.0f %s pod subnets: %s", used, all,
				dualstack.Family(family.Addr()), podranges.Advice), "kubectl get nodes -o custom-columns=NAME:metadata.name,SUBNETS:spec.podCIDRs")
		}
	}
}

// subnetsIn counts nodes' subnets. An IPv6 range may have more than fit in an int.
func subnetsIn(p netip.Prefix) float64 {
	return math.Ldexp(1, max(0, podranges.SubnetBits(p.Addr())-p.Bits()))
}
