package upgrades

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/peers"
)

const (
	// uploadTimeout bounds the upload of one binary to one machine.
	uploadTimeout = 30 * time.Minute
	// peerTimeout bounds the wait for a machine's answer to a ping, and the life of an idle connection.
	peerTimeout = 10 * time.Second
	// maxAnswer bounds a machine's response, in bytes.
	maxAnswer = 64 << 10
)

// Config describes the server that serves the routes.
type Config struct {
	// Process replaces this server's binary, which has Version. If it is nil, the server only forwards.
	Process *upgrade.Process
	Version string
	Store   *fsm.Store
	Raft    *consensus.Server
	Agents  *peers.Agents
	// TLS dials servers and agents.
	TLS func() *tls.Config
	Log *slog.Logger
}

// Handler serves the upgrade of this server, and locates any other server or node that a request names.
func Handler(cfg Config) forward.Handler {
	// Uploads have their own connections, because a ping may have to wait behind a lot of data.
	transport := client.Follow(cfg.TLS, func(c *tls.Config) *http.Transport {
		t := client.NewTransport(c, peerTimeout)
		t.IdleConnTimeout = peerTimeout
		return t
	})
	h := &handler{Config: cfg, transport: transport}
	return forward.Handler{Serve: h.serveOwn, Locate: h.target}
}

type handler struct {
	Config
	transport http.RoundTripper
}

func (h *handler) serveOwn(w http.ResponseWriter, r *http.Request, user auth.User) {
	h.logStep(r, user)
	if h.Process == nil {
		http.NotFound(w, r)
		return
	}
	if requireKeys(w, r, h.transport, h.Raft.Members()) {
		h.Process.Handler(h.checkReplacement).ServeHTTP(w, r)
	}
}

// checkReplacement fails unless the binary can take this server's place in the cluster.
func (h *handler) checkReplacement(d upgrade.Description) error {
	var c consensus.Capabilities
	if err := json.Unmarshal(d.Capabilities, &c); err != nil {
		return err
	}
	if err := h.Raft.Group().CheckReplacement(&c); err != nil {
		return fmt.Errorf("holt %s cannot replace version %s: %w; choose an adjacent release", d.Version, h.Version, err)
	}
	return nil
}

// target returns the machine that a request for upgrade.Path/ROLE/NAME names. The machine verifies a binary itself, with the
// keys that the request carries.
func (h *handler) target(w http.ResponseWriter, r *http.Request, user auth.User) (*forward.Target, bool) {
	h.logStep(r, user)
	if !requireKeys(w, r, h.transport, h.Raft.Members()) {
		return nil, false
	}
	role, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, upgrade.Path+"/"), "/")
	address, transport, err := h.locate(role, name, h.transport)
	cluster, keysErr := clusterkeys.Load(h.Store.View())
	if err := errors.Join(err, keysErr); err != nil {
		admin.WriteStatus(w, http.StatusBadGateway, err.Error())
		return nil, false
	}
	header := http.Header{}
	header.Set(upgrade.ProofHeader, upgrade.Proof(cluster.Gossip[0]))
	header.Set(upgrade.RequiredHeader, r.Header.Get(upgrade.RequiredHeader))
	return &forward.Target{
		Name:        name,
		Advice:      "check it with holt status",
		Address:     address,
		Transport:   transport,
		Path:        upgrade.Path,
		Header:      header,
		Timeout:     uploadTimeout,
		MaxResponse: maxAnswer,
		Unsupported: address + " does not accept upgrades over the network",
	}, true
}

// logStep leaves a trace of each change, even if there is no audit log.
func (h *handler) logStep(r *http.Request, user auth.User) {
	if r.Method == http.MethodGet {
		return
	}
	query := r.URL.Query()
	query.Del("signature") // it is long, and the checksum identifies the binary
	step := url.URL{Path: r.URL.Path, RawQuery: query.Encode()}
	h.Log.Info("an upgrade step was requested", "user", user.Name, "method", r.Method, "url", step.String())
}

// locate returns the address of a process, and the transport that reaches it. That is direct, except for an outside node.
func (cfg Config) locate(role, name string, direct http.RoundTripper) (string, http.RoundTripper, error) {
	for _, m := range cfg.Raft.Members() {
		if role == "servers" && m.Name == name {
			return m.Address, direct, nil
		}
	}
	node, ok := cfg.Store.View().Get(fsm.Key{Resource: "nodes", Name: name})
	if !ok || role != "nodes" {
		return "", nil, fmt.Errorf("%q is not one of the cluster's %s", name, role)
	}
	agent, transport, err := cfg.Agents.Agent(node.Value.(*corev1.Node))
	if err != nil {
		return "", nil, err
	}
	if nodenet.IsOutside(node.Value.(*corev1.Node)) {
		return agent.Host, transport, nil
	}
	return agent.Host, direct, nil
}
