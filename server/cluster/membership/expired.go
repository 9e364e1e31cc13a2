package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/admin"
)

// renewExpired renews the certificate in the request's proof, whatever its dates. The answer has only the new certificate,
// which has the same names as the old one.
func (h *Handler) renewExpired(w http.ResponseWriter, r *http.Request, req join.Request) {
	if req.Proof == nil { // not worth a warning, because join.Join sends such a request to check this server's release
		writeFailure(w, rejection{http.StatusBadRequest, "the request does not contain the previous certificate"})
		return
	}
	cert, err := h.signForProof(r.Context(), req)
	if rejected, ok := errors.AsType[rejection](err); ok {
		h.log.Warn("the renewal of an expired certificate was rejected", "from", r.RemoteAddr, "reason", rejected.text)
	}
	if err != nil {
		writeFailure(w, err)
		return
	}
	admin.WriteJSON(w, http.StatusOK, join.Renewal{Certificate: cert})
}

// signForProof never rejects with 401, because agents of v0.4.0 take that for the answer of a server that is too old.
func (h *Handler) signForProof(ctx context.Context, req join.Request) ([]byte, error) {
	// A server that has just started may not know of a revocation, a rotation or a deleted Node yet.
	if err := h.state.Linearize(ctx); err != nil {
		return nil, err
	}
	v := h.state.View()
	cluster, err := clusterkeys.Load(v)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	if err := cluster.Trust.CheckClock(now); err != nil {
		return nil, fmt.Errorf("on the server: %w", err)
	}
	old, err := req.Proof.Verify(cluster.Trust, req.CSR)
	if err != nil {
		return nil, rejection{http.StatusForbidden, err.Error()}
	}
	if err := checkRenewable(v, cluster.Trust, old); err != nil {
		return nil, err
	}
	cert, err := cluster.Authority.Renew(old, req.CSR, now)
	if err != nil {
		return nil, rejection{http.StatusBadRequest, err.Error()}
	}
	h.log.Info("an expired or not yet valid certificate was renewed", "user", old.Subject.CommonName,
		"from", old.NotBefore, "until", old.NotAfter)
	return cert, nil
}

// checkRenewable is stricter than auth.Refusal, which lets an agent with a valid certificate register its Node again. Without
// the Node, an expired certificate may be from a machine that was retired years ago.
//
// The status 409 tells the agent that it has lost its name, so that it does not advise a new token.
func checkRenewable(v fsm.View, trust pki.Trust, cert *x509.Certificate) error {
	user := auth.FromCertificate(cert)
	name, isNode := user.NodeName()
	if !isNode || !IsAgent(cert) || user.Privileged() {
		return rejection{http.StatusForbidden, "only an agent can renew an expired certificate"}
	}
	stored, hasNode := v.Get(fsm.Key{Resource: "nodes", Name: name})
	switch {
	case auth.Revoked(v, user.Name):
		return rejection{http.StatusConflict, fmt.Sprintf("the name %s is revoked: choose another with --name", name)}
	case !trust.IsCurrent(cert):
		return rejection{http.StatusForbidden, fmt.Sprintf("the node %s has missed a rotation of the cluster's CA", name)}
	case !hasNode:
		return rejection{http.StatusForbidden, fmt.Sprintf("the cluster has no Node named %s", name)}
	case !isSameMachine(stored.Value.(*corev1.Node), cert):
		return rejection{http.StatusConflict, auth.NameTaken(name)}
	}
	return nil
}

// isSameMachine compares the machine IDs. An agent that joined through v0.1.0 or v0.2.0 has no ID, so its address must match
// the Node's instead.
func isSameMachine(node *corev1.Node, cert *x509.Certificate) bool {
	machine := pki.MachineID(cert)
	if node.Annotations[pki.MachineAnnotation] != machine {
		return false
	}
	if machine != "" {
		return true
	}
	address, _ := netip.AddrFromSlice(cert.IPAddresses[0]) // IsAgent has checked that there is an address
	return slices.Contains(dualstack.NodeAddrs(node), address.Unmap())
}
