package network

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"
)

// filter is the node's nftables table. It has its own lock, so Services do not wait for pods' links.
type filter struct {
	tables *tables
	// inherited is set while the kernel still has the previous agent's table. Until it is cleared, changes are kept in
	// memory only.
	inherited atomic.Bool

	mu      sync.Mutex // guards what follows
	layout  layout
	sets    sets
	allowed map[element][]element // the elements of allowedSet, by their destination
}

func newFilter(cfg Config, t *tables) *filter {
	return &filter{
		tables:  t,
		sets:    newSets(cfg.NodeIPs),
		allowed: map[element][]element{},
		layout: layout{
			publicLinks:   cfg.PublicLinks,
			stacks:        cfg.stacks(),
			podRanges:     cfg.ClusterCIDRs,
			serviceRanges: cfg.ServiceCIDRs,
			listeners:     map[int][2]netip.AddrPort{},
		},
	}
}

func (f *filter) commit(build func(*nftables.Conn) error) error {
	if f.inherited.Load() {
		return nil
	}
	if err := f.tables.transact(build); err != nil {
		return fmt.Errorf("write the nftables table %s: %w", tableName, err)
	}
	return nil
}

// setLayout runs change under f.mu, and then reinstalls the whole table.
func (f *filter) setLayout(change func(*layout)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.layout)
	return f.install()
}

// install replaces the table in one transaction, so no packet sees half of it. The caller holds f.mu. While the previous
// agent's table is inherited, it writes nothing and returns nil.
func (f *filter) install() error {
	err := f.commit(func(c *nftables.Conn) error {
		c.AddTable(table) // deleting a missing table is an error
		c.DelTable(table)
		c.AddTable(table)
		for _, s := range f.sets {
			if err := c.AddSet(s.header, nil); err != nil {
				return err
			}
			elements := slices.Collect(maps.Keys(s.elements))
			if err := s.queue(c.SetAddElements, elements); err != nil {
				return err
			}
		}
		for _, ch := range f.layout.chains() {
			c.AddChain(ch.header)
			for _, r := range ch.rules {
				c.AddRule(&nftables.Rule{Table: table, Chain: ch.header, Exprs: r.exprs,
					UserData: userdata.AppendString(nil, userdata.TypeComment, r.comment)})
			}
		}
		return nil
	})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("%w; the kernel needs the modules nft_tproxy, nft_socket, nft_fib_inet, nft_reject_inet, nft_ct and nft_masq", err)
	}
	return err
}

// update runs change under f.mu, and sends the changed set elements to the kernel. If external is true, it also installs
// the rules for external addresses, unless the table has them already.
func (f *filter) update(external bool, change func()) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.sets.forgetChanges()
	change()
	switch {
	case external && !f.layout.external:
		f.layout.external = true
		return f.install()
	case f.sets.changed():
		return f.commit(f.sets.queueChanges)
	}
	return nil
}

// ensure installs the table unless it is intact.
func (f *filter) ensure(read *nftables.Conn) (restored bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.keepsInherited(read) || f.intact(read) {
		return false, nil
	}
	return true, f.install()
}

// intact compares the kernel's table with the wanted one. A table that cannot be read is not intact.
func (f *filter) intact(c *nftables.Conn) bool {
	if !isActive(c) {
		return false
	}
	sameComment := func(have *nftables.Rule, want rule) bool {
		comment, _ := userdata.GetString(have.UserData, userdata.TypeComment)
		return comment == want.comment
	}
	for _, ch := range f.layout.chains() {
		have, err := c.GetRules(table, ch.header)
		if err != nil || !slices.EqualFunc(have, ch.rules, sameComment) {
			return false
		}
	}
	return !slices.ContainsFunc(f.sets, func(s *set) bool { return !s.intact(c) })
}
