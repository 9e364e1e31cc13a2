package serverlist

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/pki"
)

// Gossip knows the live members. *gossip.Pool implements it.
type Gossip interface {
	Hosts(role string) []string
	Changed() <-chan struct{}
}

// Config says where the servers come from, and where they go. Servers are base URLs.
type Config struct {
	Node   string
	NodeIP netip.Addr
	// Stored are the servers that the previous agent saved, or that the join granted. Join are the servers of --join.
	Stored, Join []string
	// Endpoints returns the slices of the Service default/kubernetes. EndpointsChanged yields when they may have changed.
	Endpoints        func() []*discoveryv1.EndpointSlice
	EndpointsChanged <-chan struct{}
	// Gossip finds a server that has moved, because that server joins the agents of its Nodes.
	Gossip Gossip
	// Use gives the servers to the client, and Save stores them for the next start.
	Use  func([]string)
	Save func([]string) error
	// Return moves the client to the first of its servers, if that server is ready.
	Return func(context.Context)
}

// returnInterval is the mean time between two attempts to return to the preferred server.
const returnInterval = time.Minute

// Follow calls Use and Save after each change, and Return from time to time, until ctx ends.
func Follow(ctx context.Context, c Config, log *slog.Logger) {
	// A server on this machine stays stored while it is down, so that the next agent leaves its gossip port free.
	local := slices.DeleteFunc(slices.Clone(c.Stored), func(url string) bool { return hostOf(url) != c.NodeIP.String() })
	returnTicker := time.NewTicker(returnInterval/2 + rand.N(returnInterval)) // the agents do not all return at once
	defer returnTicker.Stop()
	stored := c.Stored
	for {
		membersChanged := c.Gossip.Changed()
		listed := serverURLs(c.Endpoints())
		gossiped := serversAt(c.Gossip.Hosts(pki.RoleServer), stored)
		// The stored servers and those of --join stay as fallbacks, because a server that is down may come back.
		fallbacks := slices.Concat(c.order(gossiped), c.order(c.Stored), c.Join)
		c.Use(appendMissing(c.order(listed), fallbacks))
		if live := appendMissing(listed, local); len(listed) > 0 && !slices.Equal(live, stored) {
			stored = live
			if err := c.Save(stored); err != nil {
				log.Warn("failed to save the servers' addresses; the next start will use the old ones", "error", err)
			}
		}
		select {
		case <-c.EndpointsChanged:
		case <-membersChanged:
		case <-returnTicker.C:
			c.Return(ctx) // keeps the current server if the preferred one is unreachable or not ready
		case <-ctx.Done():
			return
		}
	}
}

// Order returns the servers in the order in which a node prefers them. A server on the node's own machine comes first.
// The others are ranked by rendezvous hashing, so the nodes spread evenly, and so do the nodes of a server that fails.
func Order(node string, nodeIP netip.Addr, urls []string) []string {
	rank := func(url string) []byte {
		if hostOf(url) == nodeIP.String() {
			return nil
		}
		sum := sha256.Sum256([]byte(node + " " + url))
		return sum[:]
	}
	return slices.SortedStableFunc(slices.Values(urls), func(a, b string) int { return bytes.Compare(rank(a), rank(b)) })
}

func (c Config) order(urls []string) []string { return Order(c.Node, c.NodeIP, urls) }

// appendMissing returns a copy of urls, with the elements of more that it lacks.
func appendMissing(urls, more []string) []string {
	all := slices.Clone(urls)
	for _, url := range more {
		if !slices.Contains(all, url) {
			all = append(all, url)
		}
	}
	return all
}

// serverURLs returns the endpoints of the Service default/kubernetes as URLs.
func serverURLs(endpoints []*discoveryv1.EndpointSlice) []string {
	var urls []string
	for _, s := range endpoints {
		if s.Namespace != metav1.NamespaceDefault || s.Labels[discoveryv1.LabelServiceName] != "kubernetes" ||
			len(s.Ports) == 0 || s.Ports[0].Port == nil { // users may write slices too, and ports without a number
			continue
		}
		for _, e := range s.Endpoints {
			urls = append(urls, "https://"+net.JoinHostPort(e.Addresses[0], fmt.Sprint(*s.Ports[0].Port)))
		}
	}
	return urls
}

// serversAt returns the URLs of servers at the hosts, with the port of the first known server. It returns nil if no server
// is known, or if that server's URL is invalid.
func serversAt(hosts, known []string) []string {
	if len(known) == 0 {
		return nil
	}
	first, err := url.Parse(known[0])
	if err != nil {
		return nil
	}
	var urls []string
	for _, host := range hosts {
		urls = append(urls, "https://"+net.JoinHostPort(host, first.Port()))
	}
	return urls
}

// Hosts returns the host of each valid URL.
func Hosts(urls []string) []string {
	var hosts []string
	for _, url := range urls {
		if host := hostOf(url); host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// IsPrivate reports whether the host of a URL is an IP address that is not public.
func IsPrivate(base string) bool {
	address, err := netip.ParseAddr(hostOf(base))
	return err == nil && !dualstack.IsPublic(address)
}

// hostOf returns "" for an invalid URL.
func hostOf(base string) string {
	u, err := url.Parse(base)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
