package sctp

import (
	"net/netip"
	"reflect"
	"slices"
	"sync"

	"github.com/google/nftables"

	"github.com/holt-project/holt/internal/dualstack"
)

// Route is a destination that clients dial, with its backends.
type Route struct {
	// To may have the unspecified address, which matches every address.
	To netip.AddrPort
	// IfLocal limits the route to addresses that are local to the node.
	IfLocal bool
	// Sources are the permitted clients. Without sources all clients are permitted.
	Sources []netip.Prefix
	// Backends serve clients on other machines, and Inside serves the node and its pods.
	Backends, Inside []netip.AddrPort
	Sticky           bool
}

// Config describes the node.
type Config struct {
	PodCIDRs dualstack.Prefixes
	// Transact sends what build queues as one transaction.
	Transact func(build func(*nftables.Conn) error) error
}

// Table keeps the kernel's table equal to the routes.
type Table struct {
	cfg Config

	mu     sync.Mutex
	routes *[]Route // nil until the first Set
	chains []*chain
	failed bool // whether the last write failed
}

// New returns a Table that has not touched the kernel yet.
func New(cfg Config) *Table { return &Table{cfg: cfg} }

// Set replaces all routes. The first route that matches a packet takes it. After an error, Ensure completes the change.
func (t *Table) Set(routes []Route) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if reflect.DeepEqual(t.routes, &routes) {
		return nil
	}
	t.routes = &routes
	t.chains = ruleset(routes, t.cfg.PodCIDRs)
	return t.write()
}

// Ensure writes the table again if the last write failed or another program has changed its number of rules.
func (t *Table) Ensure(read *nftables.Conn) (restored bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// A chain that cannot be read may have been deleted, so it counts as changed.
	differs := func(c *chain) bool {
		rules, err := read.GetRules(table, c.header)
		return err != nil || len(rules) != len(c.rules)
	}
	if !t.failed && !slices.ContainsFunc(t.chains, differs) {
		return false, nil
	}
	err = t.write()
	return err == nil, err
}

// write replaces the table in one transaction. After a failure, the next call to Ensure writes it again.
func (t *Table) write() error {
	err := t.cfg.Transact(func(conn *nftables.Conn) error {
		conn.DelTable(conn.AddTable(table)) // deleting a missing table would fail
		if len(t.chains) > 0 {
			conn.AddTable(table)
		}
		for _, c := range t.chains {
			conn.AddChain(c.header)
			for _, exprs := range c.rules {
				conn.AddRule(&nftables.Rule{Table: table, Chain: c.header, Exprs: exprs})
			}
		}
		return nil
	})
	t.failed = err != nil
	return err
}
