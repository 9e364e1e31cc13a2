package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/server/controllers/acme"
	"github.com/holt-project/holt/server/controllers/writer"
	"github.com/holt-project/holt/server/sites/acmestate"
	"github.com/holt-project/holt/server/sites/sitefeed"
)

// certificateSources list the certificates that sites want.
func certificateSources(s *server) []acmestate.Source {
	if s.cfg.NoSites {
		return nil
	}
	return []acmestate.Source{
		acme.IngressSource(),
		s.gateways.Certificates(),
	}
}

// runACME obtains and renews the certificates of sites for one term.
func runACME(ctx context.Context, s *server) {
	w := writer.New(s.kinds, s.store.View, replicated{s.raft}, s.fields, writer.AdmitBy(s.admission, s.store.View)).WithDynamic(s.admission.Dynamic)
	acme.Run(ctx, acme.Config{Store: s.store, Writer: w, Sources: certificateSources(s), Serving: sitefeed.Serving,
		Confirm: s.agents.awaitSites, UserAgent: "holt/" + s.cfg.Version, Log: s.cfg.Log})
}

// awaitSites returns once the node serves the sites of the revision.
func (a *agents) awaitSites(ctx context.Context, node *corev1.Node, revision uint64) error {
	base, transport, err := a.Agent(node)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s%s?revision=%d", base, feed.AgentPath, revision), nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}
