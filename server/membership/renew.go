package membership

import (
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/admin"
	"github.com/holt-project/holt/server/auth"
)

// Renew signs a new certificate for the agent that shows a valid one. It takes all names from that one, and none from the
// signing request. Only the address can change: see movedAddress.
func (h *Handler) Renew(w http.ResponseWriter, r *http.Request) {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 || !auth.FromCertificate(r.TLS.PeerCertificates[0]).In(auth.NodesGroup) {
		admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: "only an agent that shows its certificate can renew it"})
		return
	}
	csr, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err != nil {
		admin.WriteJSON(w, http.StatusBadRequest, join.Refusal{Error: "the signing request cannot be read: " + err.Error()})
		return
	}
	cluster, err := LoadCluster(h.state.View())
	if err != nil {
		admin.WriteJSON(w, http.StatusServiceUnavailable, join.Refusal{Error: err.Error()})
		return
	}
	old := *r.TLS.PeerCertificates[0] // a copy: the connection's other requests share it
	if r.URL.Query().Has(join.RenewAddress) {
		address, err := h.movedAddress(r, strings.TrimPrefix(old.Subject.CommonName, auth.NodePrefix))
		if err != nil {
			writeFailure(w, err)
			return
		}
		old.IPAddresses = []net.IP{address.AsSlice()}
	}
	cert, err := cluster.Authority.Renew(&old, csr, time.Now())
	if err != nil {
		admin.WriteJSON(w, http.StatusBadRequest, join.Refusal{Error: err.Error()})
		return
	}
	h.log.Info("an agent's certificate was renewed", "user", old.Subject.CommonName, "addresses", old.IPAddresses)
	admin.WriteJSON(w, http.StatusOK, join.Renewal{Certificate: cert})
}
