package stats

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// podLink is the only link that is measured. A pod may make any number of others.
const podLink = "eth0"

// details extends a measurement with the values that only monitoring reads. It is immutable.
type details struct {
	*measurement
	at       time.Time
	links    map[types.UID]*netlink.LinkStatistics
	counters map[string]cgroup.Counters // by the path of a container's group
}

// latestDetails returns details that are at most an interval old.
func (m *Meter) latestDetails() *details {
	m.disks.inDemand.Store(true)
	base := m.latest()
	m.detailsMu.Lock()
	defer m.detailsMu.Unlock()
	if m.details == nil || m.details.measurement != base {
		m.details = m.measureDetails(base)
	}
	return m.details
}

// measureDetails reads the link and cgroup counters. Whatever cannot be read is left out, with a warning unless the pod or
// container has just gone away.
func (m *Meter) measureDetails(base *measurement) *details {
	d := &details{
		measurement: base,
		at:          time.Now(),
		links:       map[types.UID]*netlink.LinkStatistics{},
		counters:    map[string]cgroup.Counters{},
	}
	warn := func(pod *corev1.Pod, err error) {
		if !errors.Is(err, fs.ErrNotExist) {
			m.log.Warn("cannot read all of a pod's statistics", "pod", pod.Namespace+"/"+pod.Name, "error", err)
		}
	}
	for _, pod := range base.pods {
		if pod.Spec.HostNetwork {
			continue
		}
		if link, err := readLink(m.cfg.NetworkNamespace(pod)); err != nil {
			warn(pod, err)
		} else if link != nil {
			d.links[pod.UID] = link
		}
	}
	for _, a := range base.attempts {
		if counters, err := a.group.Counters(); err != nil {
			warn(a.pod, err)
		} else {
			d.counters[a.group.Path()] = counters
		}
	}
	return d
}

// readLink returns the counters of the pod's own end of its link. They are nil while the sandbox is being created or removed.
func readLink(namespace string) (*netlink.LinkStatistics, error) {
	ns, err := netns.GetFromPath(namespace)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(ns), &stat); err != nil || stat.Type != unix.NSFS_MAGIC {
		return nil, err
	}
	handle, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer handle.Close()
	link, err := handle.LinkByName(podLink)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return link.Attrs().Statistics, nil
}

// fullSummary is the summary with the networks and the claims of its pods.
func (m *Meter) fullSummary() *nodestats.Summary {
	d := m.latestDetails()
	claims := m.claims.latest()
	s := &nodestats.Summary{Node: d.Node, Pods: slices.Clone(d.Pods)}
	for i := range s.Pods {
		p := &s.Pods[i]
		p.Volumes = slices.Concat(p.Volumes, claims[p.PodRef.UID])
		if l := d.links[p.PodRef.UID]; l != nil {
			link := nodestats.Interface{Name: podLink, RxBytes: l.RxBytes, RxErrors: l.RxErrors, TxBytes: l.TxBytes, TxErrors: l.TxErrors}
			p.Network = &nodestats.Network{Time: metav1.NewTime(d.at), Interface: link, Interfaces: []nodestats.Interface{link}}
		}
	}
	return s
}
