package live

import (
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
)

// everything is the collection that a user must be allowed to list for holt status.
var everything = fsm.Key{Resource: "*.*"}

// tiers are the usual sets of rights, the widest first. Each reports whether it includes a collection, for an item of a namespace.
// A user between two tiers gets the narrower one.
var tiers = []func(c fsm.Key, namespace string) bool{
	func(fsm.Key, string) bool { return true },
	inNamespace,
	func(c fsm.Key, namespace string) bool { // the role view
		return inNamespace(c, namespace) && !strings.HasPrefix(c.Resource, kinds.CustomObjects)
	},
	func(c fsm.Key, namespace string) bool { return inNamespace(c, namespace) && apps.ID(c) != "" },
	func(fsm.Key, string) bool { return false },
}

func inNamespace(c fsm.Key, namespace string) bool {
	return namespace != "" && c.Namespace == namespace && c.Resource != "secrets"
}

// variant is a value for the users that may list all collections in needs.
type variant[T any] struct {
	needs []fsm.Key
	value T
}

// variants has the widest variant first.
type variants[T any] []variant[T]

// byTier calls build for each tier that may change its result, until it returns nil. Every variant needs the collection of
// own, unless that key is zero.
func byTier[T any](own fsm.Key, build func(rights.May) *T) (all variants[*T]) {
	own.Name = ""
	var needs []fsm.Key
	for _, includes := range tiers {
		lacks := func(c fsm.Key) bool { return c != own && !includes(c, own.Namespace) }
		if len(all) > 0 && !slices.ContainsFunc(needs, lacks) {
			continue
		}
		needs = nil
		if own.Resource != "" {
			needs = append(needs, own)
		}
		value := build(func(_ string, c fsm.Key) bool {
			c.Name = ""
			if !lacks(c) && !slices.Contains(needs, c) {
				needs = append(needs, c)
			}
			return !lacks(c)
		})
		if value == nil {
			break
		}
		all = append(all, variant[*T]{needs, value})
	}
	return all
}

// only returns one variant for all users that may list the collection of own.
func only[T any](own fsm.Key, value *T) variants[*T] {
	return byTier(own, func(rights.May) *T { return value })
}

// pick returns the widest value that the user may see, or zero.
func (all variants[T]) pick(may rights.May) (none T) {
	for _, v := range all {
		if !slices.ContainsFunc(v.needs, func(c fsm.Key) bool { return !may("list", c) }) {
			return v.value
		}
	}
	return none
}
