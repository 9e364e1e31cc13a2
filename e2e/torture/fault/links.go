package fault

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// part cuts a server off in part.
func (i *Injector) part(kind string, target localcluster.Host) (healing, error) {
	others, err := i.others(target.Name)
	if err != nil {
		return nil, err
	}
	gateway, err := i.cluster.Gateway()
	if err != nil {
		return nil, err
	}
	switch kind {
	case Isolate:
		err = harness.Drop(target.NetNS, others, harness.Incoming, harness.Outgoing)
	case OneWay:
		err = harness.Drop(target.NetNS, others, harness.Outgoing)
	case Bridge:
		err = harness.Drop(target.NetNS, others[:1], harness.Incoming, harness.Outgoing)
	case Deaf:
		err = harness.Drop(target.NetNS, []netip.Addr{gateway}, harness.Incoming, harness.Outgoing)
	default:
		err = fmt.Errorf("there is no fault of kind %q", kind)
	}
	return func(context.Context) error { return harness.ClearDrops(target.NetNS) }, err
}

// others are the addresses of the other servers.
func (i *Injector) others(than string) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, s := range i.servers {
		if s.Name == than {
			continue
		}
		a, err := netip.ParseAddr(s.Address)
		if err != nil {
			return nil, err
		}
		out = append(out, a)
	}
	return out, nil
}
