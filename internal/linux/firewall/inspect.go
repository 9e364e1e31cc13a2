package firewall

import (
	"errors"
	"net/netip"
)

// Inspection is the result of Inspect.
type Inspection struct {
	// Report is what Allow would do. Opened also lists the chains that Allow has opened before.
	Report
	// Closed lists the input chains that drop packets from other machines, unless a rule opens their port.
	Closed []string
}

// Inspect reads the chains and changes nothing. The result is valid even if there is an error.
func Inspect(t Traffic) (Inspection, error) {
	// Inspect the chains that could be read, and return both read errors at the end.
	chains, err := nftChains(Family(t.Sources.Addr()))
	legacy, legacyErr := legacyChains(Family(t.Sources.Addr()))
	anybody := Traffic{Name: t.Name, Sources: netip.PrefixFrom(t.Sources.Addr(), 0)}
	var found Inspection
	for _, c := range append(chains, legacy...) {
		if c.evaluate(t) == drop {
			found.Blocked = append(found.Blocked, Block{Chain: c.String(), Command: command(c, t.Sources)})
		} else if c.dropPolicy {
			found.Opened = append(found.Opened, c.String())
		}
		outcome := c.evaluate(anybody)
		droppedByPolicy := outcome == undecided && c.dropPolicy
		if c.input && (outcome == drop || droppedByPolicy) {
			found.Closed = append(found.Closed, c.String())
		}
	}
	return found, errors.Join(err, legacyErr)
}
