package external

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// The ConfigMap of the Record, and its keys.
const (
	RecordNamespace = metav1.NamespaceSystem
	RecordName      = "holt-sites-external"

	ServersKey = "servers"
	KeptKey    = "kept"
)

// These limits keep the Record within the size of a ConfigMap.
const (
	MaxKept          = 1000
	MaxKeptAddresses = 16
)

// Record is what the leader tells the nodes about external hosts. A cluster has no Record until it has had a leader that
// knows this format. Without a Record, nodes allow all private addresses.
type Record struct {
	// Servers are the addresses of all servers, and the virtual IP.
	Servers []netip.Addr
	// Kept has the private addresses that targets had before the cluster got its Record. A target without addresses is
	// pending: it may have any private address until all nodes have looked it up.
	Kept map[Target][]netip.Addr
}

// ParseRecord parses the ConfigMap, and returns nil if c is nil. If some lines are invalid, it returns the valid ones
// together with an error.
func ParseRecord(c *corev1.ConfigMap) (*Record, error) {
	if c == nil {
		return nil, nil
	}
	servers, errs := parseAddresses(strings.Fields(c.Data[ServersKey]))
	r := &Record{Servers: servers, Kept: map[Target][]netip.Addr{}}
	for line := range strings.Lines(c.Data[KeptKey]) {
		if words := strings.Fields(line); len(words) > 0 && !r.keep(words) {
			errs = errors.Join(errs, fmt.Errorf("%s: the line %q must have the form NAMESPACE %s|%s HOST:PORT ADDRESSES",
				KeptKey, strings.TrimSpace(line), Name, AuthURL))
		}
	}
	return r, errs
}

// keep adds one line of the kept hosts to the Record, and reports whether the line was valid.
func (r *Record) keep(words []string) bool {
	if len(words) < 3 {
		return false
	}
	t, ok := NewTarget(words[0], Kind(words[1]), words[2])
	addrs, err := parseAddresses(words[3:])
	ok = ok && err == nil && (t.Kind == Name || t.Kind == AuthURL)
	if ok {
		r.Kept[t] = addrs
	}
	return ok
}

// parseAddresses returns the valid addresses, together with an error for each word that is not one.
func parseAddresses(words []string) (addrs []netip.Addr, errs error) {
	for _, word := range words {
		if addr, err := netip.ParseAddr(word); err == nil {
			addrs = append(addrs, addr.Unmap())
		} else {
			errs = errors.Join(errs, fmt.Errorf("%q is not an address", word))
		}
	}
	return addrs, errs
}

// Pending reports whether the target waits for the nodes' answers. The Record may be nil.
func (r *Record) Pending(t Target) bool {
	if r == nil {
		return false
	}
	addrs, kept := r.Kept[t]
	return kept && len(addrs) == 0
}

// Keeps reports whether the target may have a private address that the settings do not list. The Record may be nil.
func (r *Record) Keeps(t Target, addr netip.Addr) bool {
	return r == nil || r.Pending(t) || slices.Contains(r.Kept[t], addr)
}

// ConfigMap returns the stored form.
func (r Record) ConfigMap() *corev1.ConfigMap {
	var kept strings.Builder
	for _, t := range slices.SortedFunc(maps.Keys(r.Kept), Target.Compare) {
		words := append([]string{t.Namespace, string(t.Kind), t.Address()}, dualstack.Addrs(r.Kept[t]).Strings()...)
		kept.WriteString(strings.Join(words, " ") + "\n")
	}
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: RecordNamespace, Name: RecordName},
		Data: map[string]string{ServersKey: strings.Join(dualstack.Addrs(r.Servers).Strings(), " "), KeptKey: kept.String()}}
}
