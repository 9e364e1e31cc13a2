package membership

import (
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/admin"
)

// IsAgent reports whether the certificate was issued to a joining agent. A node certificate from a
// CertificateSigningRequest does not count, because any user with the right RBAC role can approve one. Such a certificate
// has no IP address.
func IsAgent(cert *x509.Certificate) bool {
	return auth.FromCertificate(cert).In(auth.NodesGroup) && len(cert.IPAddresses) > 0 &&
		slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
}

// fromAgent checks the connection's certificate instead of the request's user, because RBAC can let a user impersonate a
// node.
func fromAgent(r *http.Request) bool {
	return r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && IsAgent(r.TLS.PeerCertificates[0])
}

// Keys gives an agent the cluster's current CAs and gossip keys.
func (h *Handler) Keys(w http.ResponseWriter, r *http.Request) {
	if !fromAgent(r) {
		admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: "only an agent that presents its certificate can fetch the keys"})
		return
	}
	if err := h.state.Linearize(r.Context()); err != nil { // older keys would set the agent back by one phase of a rotation
		writeFailure(w, err)
		return
	}
	cluster, err := clusterkeys.Load(h.state.View())
	if err != nil {
		writeFailure(w, err)
		return
	}
	admin.WriteJSON(w, http.StatusOK, cluster.Keys)
}

// Renew signs a new certificate for the agent that presents a valid one. Only its address can change: see movedAddress.
func (h *Handler) Renew(w http.ResponseWriter, r *http.Request) {
	if !fromAgent(r) {
		admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: "only an agent that presents its certificate can renew it"})
		return
	}
	old := *r.TLS.PeerCertificates[0] // a copy: the connection's other requests share it
	if r.URL.Query().Has(join.RenewAddress) {
		address, err := h.movedAddress(r, strings.TrimPrefix(old.Subject.CommonName, usernames.NodePrefix))
		if err != nil {
			writeFailure(w, err)
			return
		}
		old.IPAddresses = []net.IP{address.AsSlice()}
	}
	h.renew(w, r, &old)
}

// RenewAdmin signs a new certificate for the administrator that presents a valid one.
func (h *Handler) RenewAdmin(w http.ResponseWriter, r *http.Request) {
	if user, _ := (auth.Certificates{}).Authenticate(r); !user.In(auth.AdminGroup) {
		admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: "this request requires an administrator's certificate: use a server's admin.kubeconfig"})
		return
	}
	h.renew(w, r, r.TLS.PeerCertificates[0])
}

// renew takes all names from old, and none from the signing request.
func (h *Handler) renew(w http.ResponseWriter, r *http.Request, old *x509.Certificate) {
	csr, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err != nil {
		admin.WriteJSON(w, http.StatusBadRequest, join.Refusal{Error: "cannot read the certificate signing request: " + err.Error()})
		return
	}
	cluster, err := clusterkeys.Load(h.state.View())
	if err != nil {
		admin.WriteJSON(w, http.StatusServiceUnavailable, join.Refusal{Error: err.Error()})
		return
	}
	cert, err := cluster.Authority.Renew(old, csr, time.Now())
	if err != nil {
		admin.WriteJSON(w, http.StatusBadRequest, join.Refusal{Error: err.Error()})
		return
	}
	h.log.Info("a certificate was renewed", "user", old.Subject.CommonName, "addresses", old.IPAddresses)
	admin.WriteJSON(w, http.StatusOK, join.Renewal{Certificate: cert})
}
