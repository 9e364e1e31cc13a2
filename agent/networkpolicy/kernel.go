//go:build linux

package networkpolicy

import (
	"errors"
	"maps"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// elementsPerMessage keeps a list of the longest elements below the 64 KiB of a netlink attribute.
const elementsPerMessage = 500

// elementLists holds elements by their set.
type elementLists map[*object][]nftables.SetElement

func (l elementLists) add(set *object, key string, chain *object) {
	e := nftables.SetElement{Key: []byte(key)}
	if chain != nil {
		e.VerdictData = &expr.Verdict{Kind: expr.VerdictJump, Chain: chain.name}
	}
	l[set] = append(l[set], e)
}

func (l elementLists) send(queue func(*nftables.Set, []nftables.SetElement) error) (err error) {
	for o, elements := range l {
		for chunk := range slices.Chunk(elements, elementsPerMessage) {
			err = errors.Join(err, queue(o.set, chunk))
		}
	}
	return err
}

// commit writes the changes in one transaction. The first commit, and the first one after an error, replace the whole table.
func (t *table) commit(transact func(func(*nftables.Conn) error) error) error {
	garbage := t.collect()
	created := slices.Collect(maps.Keys(t.added))
	if !t.installed {
		garbage = nil
		created = slices.Collect(maps.Values(t.objects))
		t.before = nil
	}
	deleted, added := t.changedElements(created)
	t.added = map[*object]bool{}
	t.before = map[elementID]elementState{}
	if len(garbage)+len(created)+len(deleted)+len(added) == 0 {
		return nil
	}
	err := transact(func(c *nftables.Conn) error {
		if !t.installed {
			deleteTable(c)
			c.AddTable(tableHeader)
		}
		// These calls only queue messages. If any of them fails, transact sends nothing.
		createErr := create(c, created)
		deleteErr := deleted.send(c.SetDeleteElements)
		addErr := added.send(c.SetAddElements)
		for _, o := range garbage {
			if o.set != nil {
				c.DelSet(o.set)
			} else {
				c.FlushChain(o.chain)
				c.DelChain(o.chain)
			}
		}
		return errors.Join(createErr, deleteErr, addErr)
	})
	t.installed = err == nil
	return err
}

func (t *table) changedElements(created []*object) (deleted, added elementLists) {
	deleted = elementLists{}
	added = elementLists{}
	for id, old := range t.before {
		now := id.state()
		if now == old || id.set.refs == 0 {
			continue
		}
		if old.present {
			deleted.add(id.set, id.key, nil)
		}
		if now.present {
			added.add(id.set, id.key, now.chain)
		}
	}
	for _, o := range created {
		added[o] = o.intervals
		for key, chain := range o.elements {
			added.add(o, key, chain)
		}
	}
	return deleted, added
}

// create queues the objects and their rules. It continues after a set fails, and returns all errors together.
func create(c *nftables.Conn, objects []*object) (err error) {
	for _, o := range objects {
		if o.set != nil {
			err = errors.Join(err, c.AddSet(o.set, nil))
		} else {
			c.AddChain(o.chain)
		}
	}
	for _, o := range objects {
		for _, rule := range o.rules {
			c.AddRule(&nftables.Rule{Table: tableHeader, Chain: o.chain, Exprs: rule})
		}
	}
	return err
}

func deleteTable(c *nftables.Conn) {
	c.AddTable(tableHeader) // deleting a missing table is an error
	c.DelTable(tableHeader)
}

func tableExists(c *nftables.Conn) (bool, error) {
	tables, err := c.ListTablesOfFamily(tableHeader.Family)
	return slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == TableName }), err
}

// intact compares the numbers of rules and elements with the kernel's. A table that cannot be read is not intact.
func (t *table) intact(c *nftables.Conn) bool {
	if have, err := c.ListTableOfFamily(TableName, tableHeader.Family); err != nil || have.Flags != 0 { // a dormant table has a flag, and filters nothing
		return false
	}
	for _, o := range t.objects {
		if o.set != nil {
			if have, err := c.GetSetElements(o.set); err != nil || len(have) != len(o.elements)+len(o.intervals) {
				return false
			}
		} else if have, err := c.GetRules(tableHeader, o.chain); err != nil || len(have) != len(o.rules) {
			return false
		}
	}
	return true
}
