package ingress

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Claims lets the load balancer controller find out since when Ingresses have needed the HTTP and HTTPS ports.
func Claims() portclaim.Sites {
	return portclaim.Sites{Resources: []string{ingress.Resource, ingress.ClassResource}, Oldest: oldestClaim}
}

func oldestClaim(v fsm.View, port int32) (oldest portclaim.Claim, found bool) {
	if port != ports.HTTP && port != ports.HTTPS {
		return oldest, false
	}
	for _, in := range sitefeed.Ingresses(v) {
		if !found || in.CreationTimestamp.Time.Before(oldest.Since) {
			oldest = portclaim.Claim{Kind: "Ingress", Namespace: in.Namespace, Name: in.Name, Since: in.CreationTimestamp.Time}
			found = true
		}
	}
	return oldest, found
}
