package sites

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/internal/sites/routing"
)

// challengeSource passes the open ACME challenges on. It runs before the node confirms a revision to the leader.
func challengeSource(r *acmechallenge.Responder) source {
	return func(in *input, _ *routing.Table) { r.Set(in.secret(metav1.NamespaceSystem, acmechallenge.SecretName)) }
}
