package sctp

import (
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/google/nftables"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/servicefeed"
)

// Config describes the node.
type Config struct {
	Node     string
	PodCIDRs dualstack.Prefixes
	// Transact sends what build queues as one transaction.
	Transact func(build func(*nftables.Conn) error) error
}

// Table keeps the kernel's table equal to the Services.
type Table struct {
	cfg Config

	mu       sync.Mutex
	services map[string][]service // nil until the first Update, so an earlier agent's table serves until then
	chains   []*chain
	failed   bool // the last write
}

// New returns a Table that has not touched the kernel yet.
func New(cfg Config) *Table { return &Table{cfg: cfg} }

// Update takes changed Services. The first call must have all Services.
func (t *Table) Update(changed []servicefeed.Entry) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	dirty := t.services == nil
	if dirty {
		t.services = map[string][]service{}
	}
	for _, entry := range changed {
		name, next := entry.Name.String(), t.cfg.servicesOf(entry)
		dirty = dirty || !reflect.DeepEqual(t.services[name], next)
		if t.services[name] = next; next == nil {
			delete(t.services, name)
		}
	}
	if !dirty {
		return nil
	}
	var all []service
	for _, name := range slices.Sorted(maps.Keys(t.services)) {
		all = append(all, t.services[name]...)
	}
	t.chains = ruleset(all)
	return t.write()
}

// Ensure writes the table again if the last write failed or another program has changed its number of rules.
func (t *Table) Ensure(read *nftables.Conn) (restored bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.failed && !slices.ContainsFunc(t.chains, func(c *chain) bool {
		rules, err := read.GetRules(table, c.header)
		return err != nil || len(rules) != len(c.rules)
	}) {
		return false, nil
	}
	err = t.write()
	return err == nil, err
}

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
