//go:build linux

package networkpolicy

import (
	"net/netip"

	"github.com/google/nftables"
)

// podsMap names the map from the link of an isolated pod to its chain.
func podsMap(d direction) string { return d.String() + "_pods" }

// isolatedLinks has the keys of the links that the last agent's table isolates.
type isolatedLinks [directions]map[string]bool

func readIsolatedLinks(c *nftables.Conn) (*isolatedLinks, error) {
	var links isolatedLinks
	for d := range directions {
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

// openPods says for the address of each local pod in which directions the last agent's table does not isolate the pod.
type openPods map[netip.Addr][directions]bool

func (l *isolatedLinks) openPods(pods map[string]LocalPod) openPods {
	open := openPods{}
	for link, pod := range pods {
		for _, addr := range pod.Addrs {
			open[addr] = [directions]bool{ingress: !l[ingress][linkKey(link)], egress: !l[egress][linkKey(link)]}
		}
	}
	return open
}
