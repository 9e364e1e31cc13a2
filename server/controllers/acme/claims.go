package acme

import (
	"cmp"
	"strings"

	"github.com/holt-project/holt/server/objects/acmestate"
)

// claimIndex has one source's oldest claim of each host or wildcard.
type claimIndex map[string]acmestate.Claim

func indexClaims(claims []acmestate.Claim) claimIndex {
	index := make(claimIndex, len(claims))
	for _, c := range claims {
		if first, found := index[c.Host]; !found || older(c, first) {
			index[c.Host] = c
		}
	}
	return index
}

func older(a, b acmestate.Claim) bool {
	return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Namespace, b.Namespace)) < 0
}

// claimedByOther reports whether another namespace has the oldest claim that covers the host. In the source at the index
// arbitrated, only the namespace's own claims count.
func claimedByOther(sources []claimIndex, arbitrated int, namespace, host string) bool {
	var first *acmestate.Claim
	for name, labels, more := host, 0, true; more; name, labels = "*."+host, labels+1 {
		for i, index := range sources {
			c, found := index[name]
			counts := found && (labels <= 1 || !c.SingleLabel) && (i != arbitrated || c.Namespace == namespace)
			if counts && (first == nil || older(c, *first)) {
				first = &c
			}
		}
		_, host, more = strings.Cut(host, ".")
	}
	return first != nil && first.Namespace != namespace
}
