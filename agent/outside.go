package agent

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/holt-project/holt/agent/identity"
	"github.com/holt-project/holt/agent/serverlist"
	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/ownaddr"
)

// The values of Config.Outside.
const (
	outsideAuto   = "auto"
	outsideAlways = "always"
	outsideNever  = "never"
)

const (
	// locationFile is in the data directory. With it, a start needs no server.
	locationFile = "location.json"
	// locateTimeout bounds each of the two questions. It is short, because an agent that is being upgraded does not gossip meanwhile.
	locateTimeout = 2 * time.Second
)

// location is the content of locationFile. It holds for as long as the node has this address.
type location struct {
	NodeIP  netip.Addr `json:"nodeIP"`
	Outside bool       `json:"outside"`
}

// isOutside finds out whether this is an outside node. If no server can tell, the next start asks again.
func isOutside(ctx context.Context, cfg *Config, id *identity.Identity) bool {
	if cfg.Outside != outsideAuto {
		return cfg.Outside == outsideAlways
	}
	if slices.Contains(serverlist.Hosts(slices.Concat(id.Grant.Servers, cfg.Join)), cfg.NodeIP.String()) {
		return false
	}
	var saved location
	content, err := os.ReadFile(cfg.data(locationFile))
	if err == nil && json.Unmarshal(content, &saved) == nil && saved.NodeIP == cfg.NodeIP {
		return saved.Outside
	}
	outside, err := locate(ctx, id.ClientTLS(), id.Grant.Servers, cfg.Join, saved.Outside)
	if err != nil {
		cfg.Log.Info("cannot find out whether this node is behind NAT, so it keeps its last setting", "outside", saved.Outside, "error", err)
		return saved.Outside
	}
	if outside {
		cfg.Log.Info("this node is outside the servers' network, so it keeps tunnels to the servers, and uses WireGuard for pod traffic")
	}
	content, _ = json.Marshal(location{cfg.NodeIP, outside}) // cannot fail
	if err := datadir.WriteFile(cfg.data(locationFile), content); err != nil {
		cfg.Log.Warn("cannot save whether this node is behind NAT; the next start will ask again", "error", err)
	}
	return outside
}

// locate asks the servers which address they see. Only a public address makes an outside node, because a private one may belong
// to a load balancer in front of the servers. The stored URLs are the servers' cluster addresses, unless the node was outside.
func locate(ctx context.Context, config *tls.Config, storedURLs, joinURLs []string, wasOutside bool) (outside bool, err error) {
	seen, storedErr := askAny(ctx, config, storedURLs)
	isInAnotherNetwork := wasOutside
	if storedErr != nil {
		if seen, err = askAny(ctx, config, joinURLs); err != nil {
			return false, errors.Join(storedErr, err)
		}
		// A server with a public cluster address was probably only slow.
		isInAnotherNetwork = wasOutside || slices.ContainsFunc(storedURLs, serverlist.IsPrivate)
	}
	isBehindNAT := !ownaddr.Has(seen)
	return dualstack.IsPublic(seen) && (isBehindNAT || isInAnotherNetwork), nil
}

// askAny asks all servers at once, and returns the first answer.
func askAny(ctx context.Context, config *tls.Config, servers []string) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	type answer struct {
		seen netip.Addr
		err  error
	}
	answers := make(chan answer, len(servers))
	for _, server := range servers {
		go func() {
			seen, err := agenttunnel.AskAddress(ctx, config, server)
			answers <- answer{seen, err}
		}()
	}
	errs := []error{errors.New("no server has answered")}
	for range servers {
		a := <-answers
		if a.err == nil {
			return a.seen, nil
		}
		errs = append(errs, a.err)
	}
	return netip.Addr{}, errors.Join(errs...)
}

// keepTunnels lets the servers reach the port of an outside node.
func keepTunnels(t *tasks, cfg *Config, self member, port kubeletPort) {
	if self.outside {
		t.start(agenttunnel.Keeper{Servers: self.api.Servers, TLS: self.identity.ClientTLS, Serve: port.serveTunnel, Log: cfg.Log}.Run)
	}
}
