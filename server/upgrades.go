package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/admin"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
)

// uploadTimeout bounds the way of one binary to one machine.
const uploadTimeout = 30 * time.Minute

// Capabilities returns the formats and kinds of this build.
func Capabilities() *consensus.Capabilities {
	return consensus.CapabilitiesOf(fsm.New(kinds.Builtin().Schema(), 0))
}

// upgradeHandler serves the upgrade of this server, and forwards the requests for any named server or node.
func upgradeHandler(s *server) http.Handler {
	mux := http.NewServeMux()
	if s.cfg.Upgrades != nil {
		mux.Handle(upgrade.Path, s.cfg.Upgrades.Handler(func(d upgrade.Description) error {
			var c consensus.Capabilities
			if err := json.Unmarshal(d.Capabilities, &c); err != nil {
				return err
			}
			if err := s.raft.Group().CheckReplacement(&c); err != nil {
				return fmt.Errorf("holt %s cannot replace %s: %w; choose a neighbouring release", d.Version, s.cfg.Version, err)
			}
			return nil
		}))
	}
	// Uploads have their own connections, on which a ping may wait behind much data.
	peers := client.NewTransport(s.peer, askTimeout)
	peers.IdleConnTimeout = askTimeout
	mux.HandleFunc(upgrade.Path+"/{role}/{name}", func(w http.ResponseWriter, r *http.Request) {
		address, err := upgradeAddress(s, r.PathValue("role"), r.PathValue("name"))
		if err == nil {
			err = forwardUpgrade(w, r, peers, address, upgrade.Proof(s.creds.gossipKey))
		}
		if err != nil {
			admin.WriteStatus(w, http.StatusBadGateway, err.Error())
		}
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !administers(r) {
			admin.WriteStatus(w, http.StatusForbidden, "only an administrator with a certificate may upgrade the cluster")
			return
		}
		if r.Method != http.MethodGet { // also without an audit log
			s.cfg.Log.Info("a step of an upgrade is requested", "user", auth.FromCertificate(r.TLS.VerifiedChains[0][0]).Name,
				"method", r.Method, "url", r.URL.RequestURI())
		}
		mux.ServeHTTP(w, r)
	})
}

func upgradeAddress(s *server, role, name string) (string, error) {
	for _, m := range s.raft.Members() {
		if role == "servers" && m.Name == name {
			return m.Address, nil
		}
	}
	node, ok := s.store.View().Get(fsm.Key{Resource: "nodes", Name: name})
	if !ok || role != "nodes" {
		return "", fmt.Errorf("%s is not among the %s", name, role)
	}
	agent, _, err := s.agents.Agent(node.Value.(*corev1.Node))
	if err != nil {
		return "", err
	}
	return agent.Host, nil
}

// forwardUpgrade streams the request to a process. It writes no response if it fails.
func forwardUpgrade(w http.ResponseWriter, r *http.Request, peers http.RoundTripper, address, proof string) error {
	ctx, cancel := context.WithTimeout(r.Context(), uploadTimeout)
	defer cancel()
	var body io.Reader
	if r.Method == http.MethodPut {
		body = http.MaxBytesReader(nil, r.Body, upgrade.MaxSize)
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, "https://"+address+upgrade.Path+"?"+r.URL.RawQuery, body)
	if err != nil {
		return err
	}
	req.Header.Set(upgrade.ProofHeader, proof)
	resp, err := peers.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		admin.WriteStatus(w, http.StatusNotImplemented, address+" takes no binary over its connections")
		return nil
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, io.LimitReader(resp.Body, maxAnswer)) // the client notices a short answer
	return nil
}
