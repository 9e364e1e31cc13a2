package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/google/nftables"
)

// Traffic describes the packets of one IP family to allow.
type Traffic struct {
	// Name identifies the added rules. It has no colon, and differs between the families.
	Name string
	// Interface selects the links whose packets are forwarded, along with the replies. A trailing * matches a prefix.
	Interface string
	// Sources holds the addresses behind the links. Packets from these addresses are also forwarded to the links.
	Sources netip.Prefix
	// FurtherSources are more ranges like Sources, in the same family. Inspect ignores them.
	FurtherSources []netip.Prefix
	// Local is a range of the machine itself that the links may reach. It is optional.
	Local netip.Prefix
	// Mark is a bit of the packet mark with which Sources reach the machine on any address. It is optional, and needs Local.
	Mark uint32
}

// Report is the result of Allow.
type Report struct {
	// Opened lists the chains to which this call added rules.
	Opened []string
	// Blocked are the chains that still seem to drop the traffic.
	Blocked []Block
}

// Block is a chain that only an administrator may open.
type Block struct {
	Chain   string
	Command string // a shell command that allows the traffic
}

// Allow opens the chains whose policy drops the traffic, and reports the chains that it must not or cannot open.
// Calling it again changes only what differs. The report is valid even if there is an error.
func Allow(t Traffic) (Report, error) {
	if t.Name == "" || strings.Contains(t.Name, ":") || strings.TrimSuffix(t.Interface, "*") == "" || !t.Sources.IsValid() {
		return Report{}, fmt.Errorf("firewall: %+v needs a name without a colon, an interface and sources", t)
	}
	// A failure to read or open some chains does not stop work on the others. All errors are returned together.
	chains, err := nftChains(Family(t.Sources.Addr()))
	legacy, legacyErr := legacyChains(Family(t.Sources.Addr()))
	errs := []error{err, legacyErr}
	var report Report
	for _, c := range append(chains, legacy...) {
		if c.input && !t.Local.IsValid() {
			continue
		}
		errs = append(errs, allowIn(c, t, &report))
	}
	return report, errors.Join(errs...)
}

// allowIn opens one chain for the sources that none of its rules drops.
func allowIn(c baseChain, t Traffic, report *Report) (err error) {
	sources := append([]netip.Prefix{t.Sources}, t.FurtherSources...)
	verdicts := map[netip.Prefix]verdict{}
	var open []netip.Prefix
	for _, source := range sources {
		t.Sources = source
		verdicts[source] = c.evaluate(t)
		if c.dropPolicy && verdicts[source] != drop {
			open = append(open, source)
		}
	}
	if c.nft != nil {
		var changed bool
		// If this fails, the loop below reports the sources that stay blocked, and the error is returned afterward.
		changed, err = setRules(c, t.Name, acceptRules(c, t, open))
		if changed && len(open) > 0 {
			report.Opened = append(report.Opened, c.String())
		}
	}
	for _, s := range sources {
		failedToOpen := err != nil && c.dropPolicy && verdicts[s] != accept
		if verdicts[s] == drop || failedToOpen {
			report.Blocked = append(report.Blocked, Block{Chain: c.String(), Command: command(c, s)})
		}
	}
	return err
}

// Remove deletes the rules that Allow added for the traffic of this name. Finding no rule is not an error.
func Remove(name string) error {
	var errs []error
	for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6} {
		// After an error, chains holds those that could be read. Clean up as many as possible, and return all errors
		// together.
		chains, err := nftChains(family)
		errs = append(errs, err)
		for _, c := range chains {
			_, err := setRules(c, name, nil)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// command returns the command that allows the sources, for the program that manages the chain.
func command(c baseChain, sources netip.Prefix) string {
	_, zones := c.table["INPUT_ZONES"]
	_, ufw := c.table["ufw"+strings.TrimPrefix(keyword(c.family), "ip")+"-user-input"]
	firewalldTable := c.nft != nil && c.nft.Table.Name == "firewalld"
	var allow, replies string
	switch {
	case zones || firewalldTable:
		return fmt.Sprintf("firewall-cmd --permanent --zone=trusted --add-source=%s && firewall-cmd --reload", sources)
	case ufw && c.input:
		return fmt.Sprintf("ufw allow from %s", sources)
	case ufw:
		return fmt.Sprintf("ufw route allow from %s", sources)
	case c.iptables() != "":
		allow = fmt.Sprintf("%s -I %s -s %s -j ACCEPT", c.iptables(), c.name, sources)
		replies = fmt.Sprintf("%s -I %s -d %s -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", c.iptables(), c.name, sources)
	default:
		allow = fmt.Sprintf("nft insert rule %s %s saddr %s accept", c, keyword(c.family), sources)
		replies = fmt.Sprintf("nft insert rule %s %s daddr %s ct state related,established accept", c, keyword(c.family), sources)
	}
	if c.input {
		return allow
	}
	return allow + " && " + replies
}
