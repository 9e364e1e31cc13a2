package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/peers"
)

// maxRequest bounds the body of a request to join, in bytes.
const maxRequest = 64 << 10

// State is what the handler reads.
type State interface {
	View() fsm.View
	Linearize(ctx context.Context) error
}

// Handler answers the requests of nodes that want to join.
type Handler struct {
	// VirtualIP and TLSSANs are the addresses and names at which clients reach the API. kubectl would trust any certificate
	// from the CA that lists them, so an agent's certificate never gets the virtual IP or the DNS names.
	VirtualIP netip.Addr
	TLSSANs   []string
	// FloatingIP is treated like VirtualIP.
	FloatingIP netip.Addr

	state State
	// alive reports whether a node with this role and name is already running. It may contact that node.
	alive func(ctx context.Context, role, name string) bool
	// servers lists all servers.
	servers func() []consensus.Member
	// serverNames are the names under which every server serves, besides its own address.
	serverNames pki.Subject
	cluster     join.Cluster
	// ring returns the keys with which servers encrypt their data.
	ring func() encryption.Ring
	// local says that the servers are at loopback addresses, so that all nodes are on one machine.
	local bool
	log   *slog.Logger
}

// NewHandler creates the Handler for the server at address self. serviceIP is the address of the Service default/kubernetes.
func NewHandler(state State, alive func(ctx context.Context, role, name string) bool, servers func() []consensus.Member,
	self, serviceIP netip.Addr, cluster join.Cluster, ring func() encryption.Ring, log *slog.Logger) *Handler {
	return &Handler{
		state:       state,
		alive:       alive,
		servers:     servers,
		serverNames: ServerSubject("", netip.Addr{}, serviceIP),
		cluster:     cluster,
		ring:        ring,
		local:       self.IsLoopback(),
		log:         log,
	}
}

// ServerSubject is the subject of a server's certificate.
func ServerSubject(name string, address, serviceIP netip.Addr) pki.Subject {
	s := pki.Subject{
		User: usernames.ServerPrefix + name, Groups: []string{auth.ServersGroup},
		DNS: []string{"localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc",
			"kubernetes.default.svc.cluster.local"},
		IPs: []net.IP{net.IPv4(127, 0, 0, 1), serviceIP.AsSlice()},
	}
	if address.IsValid() {
		s.DNS = append(s.DNS, name)
		s.IPs = append(s.IPs, address.AsSlice())
	}
	return s
}

// AgentSubject is the subject of an agent's certificate.
func AgentSubject(name string, address netip.Addr) pki.Subject {
	return pki.Subject{User: usernames.NodePrefix + name, Groups: []string{auth.NodesGroup},
		DNS: []string{name}, IPs: []net.IP{address.AsSlice()}}
}

// CA answers with the certificate of the CA that signs, or of the CA with the fingerprint in the query.
func (h *Handler) CA(w http.ResponseWriter, r *http.Request) {
	c, err := clusterkeys.Load(h.state.View())
	if err != nil {
		writeFailure(w, err)
		return
	}
	authority := c.Trust.Find(r.URL.Query().Get(join.AuthorityFingerprint))
	if authority == nil {
		authority = c.Authority.CertPEM
	}
	w.Header().Set("Content-Type", "application/x-pem-file")
	_, _ = w.Write(authority) // a client that went away needs no answer
}

// Join checks a token and grants a certificate. It also renews expired certificates, because it needs no client certificate.
func (h *Handler) Join(w http.ResponseWriter, r *http.Request) {
	var req join.Request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&req); err != nil {
		admin.WriteJSON(w, http.StatusBadRequest, join.Refusal{Error: "cannot read the join request: " + err.Error()})
		return
	}
	if req.Renew {
		h.renewExpired(w, r, req)
		return
	}
	grant, err := h.grant(r.Context(), req, source(r))
	var rejected rejection
	switch {
	case err == nil:
		h.log.Info("a node is joining", "role", req.Role, "name", req.Name, "address", req.Address)
		admin.WriteJSON(w, http.StatusOK, grant)
	case errors.As(err, &rejected):
		h.log.Warn("a node was rejected", "role", req.Role, "name", req.Name, "from", r.RemoteAddr, "reason", rejected.text)
		writeFailure(w, err)
	default:
		writeFailure(w, err)
	}
}

// writeFailure responds with the status of a rejection. Any other error may be temporary, so it gets a 503.
func writeFailure(w http.ResponseWriter, err error) {
	answer := rejection{http.StatusServiceUnavailable, err.Error()}
	errors.As(err, &answer) // replaces the default if err is a rejection
	admin.WriteJSON(w, answer.code, join.Refusal{Error: answer.text})
}

// rejection is an error that retrying will not fix, with its HTTP status.
type rejection struct {
	code int
	text string
}

func (r rejection) Error() string { return r.text }

func (h *Handler) grant(ctx context.Context, req join.Request, from netip.Addr) (join.Grant, error) {
	var g join.Grant
	if err := h.state.Linearize(ctx); err != nil {
		return g, err
	}
	v := h.state.View()
	now := time.Now()
	if err := checkToken(v, req, now); err != nil {
		return g, err
	}
	// Not every program that is too old shows it here. The others are rejected when they become a member or create their Node.
	if !req.Rotates {
		return g, rejection{http.StatusConflict, compat.TooOld("this machine's binary").Error()}
	}
	subject, err := h.subject(ctx, req)
	if err != nil {
		return g, err
	}
	if auth.Revoked(v, subject.User) {
		return g, rejection{http.StatusForbidden, fmt.Sprintf("the name %s is revoked: choose another with --name", req.Name)}
	}
	cluster, err := clusterkeys.Load(v)
	if err != nil {
		return g, err
	}
	if req.Role == pki.RoleAgent {
		machine, err := h.claim(v, cluster.Trust, req, from)
		if err != nil {
			return g, err
		}
		subject.Groups = append(subject.Groups, pki.MachinePrefix+machine)
	}
	cert, err := cluster.Authority.Sign(req.CSR, subject, now)
	if err != nil {
		return g, rejection{http.StatusBadRequest, err.Error()}
	}
	g = join.Grant{
		Certificate:     cert,
		GossipKey:       cluster.Gossip[0],
		OtherGossipKeys: cluster.Gossip[1:],
		Trust:           &cluster.Trust,
		Servers:         peers.ServerURLs(h.servers()),
		Cluster:         h.cluster,
	}
	if req.Role == pki.RoleServer {
		ring := h.ring()
		g.KeyRing = &ring
	}
	return g, nil
}

// checkToken gives the same answer for an unknown token as for a wrong secret.
func checkToken(v fsm.View, req join.Request, now time.Time) error {
	wrong := rejection{http.StatusUnauthorized,
		"the token is not valid here: create a new one with: holt token create --role " + pki.RoleServer + "|" + pki.RoleAgent}
	o, ok := v.Get(fsm.Key{Resource: "secrets", Namespace: jointoken.Namespace, Name: jointoken.NamePrefix + req.TokenID})
	if !ok {
		return wrong
	}
	s := o.Value.(*corev1.Secret)
	if !jointoken.Matches(s, pki.Token{Secret: req.Secret}) {
		return wrong
	}
	if jointoken.Expired(s, now) {
		return rejection{http.StatusUnauthorized, "the token has expired: create a new one with: holt token create --role " + req.Role}
	}
	if role := string(s.Data[jointoken.KeyRole]); role != req.Role {
		return rejection{http.StatusForbidden, fmt.Sprintf("the token is for the role %q, but this machine is joining as %q", role, req.Role)}
	}
	return nil
}

func (h *Handler) subject(ctx context.Context, req join.Request) (pki.Subject, error) {
	if errs := validation.IsDNS1123Subdomain(req.Name); len(errs) > 0 {
		return pki.Subject{}, rejection{http.StatusBadRequest, fmt.Sprintf("%q is not a valid node name: %s", req.Name, errs[0])}
	}
	if slices.Contains(h.serverNames.DNS, req.Name) {
		return pki.Subject{}, rejection{http.StatusBadRequest, fmt.Sprintf("%q is reserved for the API server: choose another with --name", req.Name)}
	}
	address, err := h.nodeAddress(req.Address)
	if err != nil {
		return pki.Subject{}, err
	}
	// alive dials a node that gossip lists as running. Only a refused connection frees the name; a timeout does not.
	if h.alive(ctx, req.Role, req.Name) {
		return pki.Subject{}, rejection{http.StatusConflict,
			fmt.Sprintf("a running %s already has the name %s: choose another with --name", req.Role, req.Name)}
	}
	switch req.Role {
	case pki.RoleServer:
		s := h.serverNames
		s.User = usernames.ServerPrefix + req.Name
		s.DNS = append(append([]string(nil), s.DNS...), req.Name)
		s.IPs = append(append([]net.IP(nil), s.IPs...), address.AsSlice())
		return s, nil
	case pki.RoleAgent:
		s := AgentSubject(req.Name, address)
		if slices.Contains(h.TLSSANs, req.Name) { // servers reach an agent by its address
			s.DNS = nil
		}
		return s, nil
	}
	return pki.Subject{}, rejection{http.StatusBadRequest, fmt.Sprintf("%q is not a role", req.Role)}
}

// nodeAddress parses the address that a server or an agent asks for, and rejects one that no machine can have.
func (h *Handler) nodeAddress(text string) (netip.Addr, error) {
	address, err := netip.ParseAddr(text)
	if err != nil || !h.reachable(address) {
		return address, rejection{http.StatusBadRequest, fmt.Sprintf("%q is not an address that other nodes can reach", text)}
	}
	if address == h.VirtualIP {
		return address, rejection{http.StatusBadRequest, fmt.Sprintf("%s is the virtual IP: pass the machine's own address to --node-ip or --bind", address)}
	}
	if address == h.FloatingIP {
		return address, rejection{http.StatusBadRequest, fmt.Sprintf("%s is the floating IP: pass the machine's own address to --node-ip or --bind", address)}
	}
	primary := dualstack.Family(h.cluster.ClusterCIDR.Addr())
	if dualstack.Family(address) != primary {
		return address, rejection{http.StatusBadRequest,
			fmt.Sprintf("the cluster's nodes reach each other over %s: put an %[1]s address first in --node-ip or --bind, instead of %[2]s", primary, address)}
	}
	return address, nil
}

// reachable reports whether a node can have the address. Addresses in the pod and Service ranges are ruled out.
func (h *Handler) reachable(a netip.Addr) bool {
	unusableLoopback := a.IsLoopback() && !h.local
	if !dualstack.IsHost(a) || unusableLoopback {
		return false
	}
	return !kinds.PodRanges(h.state.View(), h.cluster.ClusterCIDRs()).Contains(a) && !h.cluster.ServiceCIDR.Contains(a)
}
