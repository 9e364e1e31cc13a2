package upgrades

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodenet"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/admin"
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

// Handler serves the upgrade of this server, and forwards the requests for any named server or node.
func Handler(cfg Config) http.Handler {
	// Uploads have their own connections, because a ping may have to wait behind a lot of data.
	transport := client.Follow(cfg.TLS, func(c *tls.Config) *http.Transport {
		t := client.NewTransport(c, peerTimeout)
		t.IdleConnTimeout = peerTimeout
		return t
	})
	mux := http.NewServeMux()
	if cfg.Process != nil {
		own := cfg.Process.Handler(func(d upgrade.Description) error {
			var c consensus.Capabilities
			if err := json.Unmarshal(d.Capabilities, &c); err != nil {
				return err
			}
			if err := cfg.Raft.Group().CheckReplacement(&c); err != nil {
				return fmt.Errorf("holt %s cannot replace version %s: %w; choose an adjacent release", d.Version, cfg.Version, err)
			}
			return nil
		})
		mux.HandleFunc(upgrade.Path, func(w http.ResponseWriter, r *http.Request) {
			if _, ok := requireKeys(w, r, transport, cfg.Raft.Members()); ok {
				own.ServeHTTP(w, r)
			}
		})
	}
	mux.HandleFunc(upgrade.Path+"/{role}/{name}", func(w http.ResponseWriter, r *http.Request) {
		required, ok := requireKeys(w, r, transport, cfg.Raft.Members())
		if !ok {
			return
		}
		// If either lookup fails, nothing is forwarded, and the response below has the errors.
		address, route, err := cfg.locate(r.PathValue("role"), r.PathValue("name"), transport)
		cluster, keysErr := clusterkeys.Load(cfg.Store.View())
		err = errors.Join(err, keysErr)
		if err == nil {
			err = forward(w, r, route, address, upgrade.Proof(cluster.Gossip[0]), required)
		}
		if errors.Is(err, upgrade.ErrRefused) {
			admin.WriteStatus(w, http.StatusConflict, err.Error())
		} else if err != nil {
			admin.WriteStatus(w, http.StatusBadGateway, err.Error())
		}
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !admin.Allowed(r) {
			admin.WriteStatus(w, http.StatusForbidden, "only an administrator with a certificate may upgrade the cluster")
			return
		}
		if r.Method != http.MethodGet { // leave a trace even if there is no audit log
			query := r.URL.Query()
			query.Del("signature") // it is long, and the checksum identifies the binary
			cfg.Log.Info("an upgrade step was requested", "user", auth.FromCertificate(r.TLS.VerifiedChains[0][0]).Name,
				"method", r.Method, "url", (&url.URL{Path: r.URL.Path, RawQuery: query.Encode()}).String())
		}
		mux.ServeHTTP(w, r)
	})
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

// upload is a verified binary whose Close interrupts the read from the client. After an early rejection the client stops
// sending and waits for the end of the response, so the transport would otherwise wait for that read until uploadTimeout.
type upload struct {
	io.Reader
	io.Closer
}

// forward streams the request to a process. It writes no response if it fails. It verifies a binary on its way, because a
// process of v0.2.0 verifies nothing.
func forward(w http.ResponseWriter, r *http.Request, transport http.RoundTripper, address, proof string, required upgrade.Required) error {
	ctx, cancel := context.WithTimeout(r.Context(), uploadTimeout)
	defer cancel()
	var body io.ReadCloser
	if r.Method == http.MethodPut {
		size, err := upgrade.Size(r.URL.Query())
		if err != nil {
			return fmt.Errorf("%w: %w", upgrade.ErrRefused, err)
		}
		verified, err := required.Verifying(http.MaxBytesReader(nil, r.Body, upgrade.MaxSize), size, r.URL.Query().Get("signature"))
		if err != nil {
			return err
		}
		body = upload{Reader: verified, Closer: r.Body}
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, "https://"+address+upgrade.Path+"?"+r.URL.RawQuery, body)
	if err != nil {
		return err
	}
	req.Header.Set(upgrade.ProofHeader, proof)
	req.Header.Set(upgrade.RequiredHeader, r.Header.Get(upgrade.RequiredHeader))
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		admin.WriteStatus(w, http.StatusNotImplemented, address+" does not accept upgrades over the network")
		return nil
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, io.LimitReader(resp.Body, maxAnswer)) // the client notices a short answer
	return nil
}
