package overview

import (
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// authorityWarning is a certificate's lifetime: once the CA has less time left, renewed certificates expire early.
const authorityWarning = 365 * 24 * time.Hour

// checkKeys warns about an unfinished key rotation or an expiring CA. It reports nothing if the keys cannot be loaded.
func checkKeys(r *Result, in Input) {
	cluster, err := clusterkeys.Load(in.View)
	if err != nil { // the server logs it
		return
	}
	ca, _ := pki.ParseCertificate(cluster.Authority.CertPEM) // Load has parsed it
	switch left := ca.NotAfter.Sub(in.Now); {
	case cluster.Rotating:
		r.add(holtapi.SeverityWarning, "", "cluster/keys", "a key rotation has not finished, so the old keys may still be accepted", "holt rotate")
	case left < authorityWarning:
		r.add(holtapi.SeverityWarning, "", "cluster/keys", "the CA expires in "+duration.HumanDuration(left), "holt rotate ca")
	}
}
