package acme

import (
	"cmp"
	"strings"

	"github.com/holt-project/holt/server/objects/acmestate"
)

// claimIndex maps each host or wildcard to its oldest claim within one source.
type claimIndex map[string]acmestate.Claim

func indexClaims(claims []acmestate.Claim) claimIndex {
	index := make(claimIndex, len(claims))
	for _, c := range claims {
		if oldest, found := index[c.Host]; !found || older(c, oldest) {
			index[c.Host] = c
		}
	}
	return index
}

func older(a, b acmestate.Claim) bool {
	return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Namespace, b.Namespace)) < 0
}

// claimedByOther reports whether the oldest claim that covers the host belongs to another namespace. arbitrated is the
// index of a source that has already settled the conflicts among its own sites, or -1. In that source, only the
// namespace's own claims count.
func claimedByOther(sources []claimIndex, arbitrated int, namespace, host string) bool {
	var oldest *acmestate.Claim
	// Try the host itself and then ever wider wildcards: a.b.test, *.b.test, *.test.
	name := host
	domain := host
	for wildcardLabels := 0; ; wildcardLabels++ {
		for i, index := range sources {
			c, found := index[name]
			covers := found && (wildcardLabels <= 1 || !c.SingleLabel)
			counts := i != arbitrated || c.Namespace == namespace
			if covers && counts && (oldest == nil || older(c, *oldest)) {
				oldest = &c
			}
		}
		_, parent, hasParent := strings.Cut(domain, ".")
		if !hasParent {
			break
		}
		domain = parent
		name = "*." + parent
	}
	return oldest != nil && oldest.Namespace != namespace
}
