//go:build linux

package networkpolicy

import (
	"net/netip"

	"github.com/google/nftables"

	"github.com/holt-project/holt/internal/netpolicy"
)

// podsMap names the map from the link of an isolated pod to its chain.
func podsMap(d netpolicy.Direction) string { return d.String() + "_pods" }

// isolatedLinks has the keys of the links that the previous agent's table isolates.
type isolatedLinks [netpolicy.Directions]map[string]bool

func readIsolatedLinks(c *nftables.Conn) (*isolatedLinks, error) {
	var links isolatedLinks
	for d := range netpolicy.Directions {
		elements, err := c.GetSetElements(&nftables.Set{Table: tableHeader, Name: podsMap(d)})
		if err != nil {
			return nil, err
		}
		links[d] = map[string]bool{}
		for _, e := range elements {
			links[d][string(e.Key)] = true
		}
	}
	return &links, nil
}

// openPods says for the address of each local pod in which directions the previous agent's table does not isolate the pod.
type openPods map[netip.Addr][netpolicy.Directions]bool

func (l *isolatedLinks) openPods(pods map[string]LocalPod) openPods {
	open := openPods{}
	for link, pod := range pods {
		for _, addr := range pod.Addrs {
			open[addr] = [netpolicy.Directions]bool{
				netpolicy.Ingress: !l[netpolicy.Ingress][linkKey(link)],
				netpolicy.Egress:  !l[netpolicy.Egress][linkKey(link)],
			}
		}
	}
	return open
}
