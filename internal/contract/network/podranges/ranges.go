package podranges

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/dualstack"
)

const (
	// ConfigMap in kube-system lists the added ranges under Key.
	ConfigMap = "holt-pod-ranges"
	Key       = "ranges"
	// Annotation of a Node lists the added ranges. The leader writes it.
	Annotation = "holt.dev/pod-ranges"
	// SupportAnnotation of a Node has its agent's version. Agents write it for leaders of v0.4.0, which otherwise assign no
	// subnets of added ranges.
	SupportAnnotation = "holt.dev/pod-ranges-support"
	// Advice tells an administrator how to get more subnets.
	Advice = "add a range to the ConfigMap kube-system/" + ConfigMap + " (see docs/network/pod-ranges.md)"
)

// maxRanges bounds the rules that each packet to another network passes.
const maxRanges = 32

// special has the ranges that no pod can use.
var special = dualstack.ValidPrefixes("0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/8", "fe80::/10", "ff00::/8")

// SubnetBits returns the prefix length of a node's subnet in like's family. The lengths are Kubernetes' defaults.
func SubnetBits(like netip.Addr) int {
	if like.Is6() {
		return 64
	}
	return 24
}

// Parse reads the data of the ConfigMap. first holds the ranges that the cluster was created with. Parse returns the valid
// ranges even if there is an error.
func Parse(data map[string]string, first dualstack.Prefixes) (added dualstack.Prefixes, errs error) {
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if key != Key {
			errs = errors.Join(errs, fmt.Errorf("%s is not a setting: list the ranges under the key %s", key, Key))
		}
	}
	texts := loadbalancer.SplitList(data[Key])
	if len(texts) > maxRanges {
		texts = texts[:maxRanges]
		errs = errors.Join(errs, fmt.Errorf("there are more than %d ranges: use larger ranges", maxRanges))
	}
	for _, text := range texts {
		if r, err := parseRange(text, slices.Concat(first, added)); err != nil {
			errs = errors.Join(errs, err)
		} else {
			added = append(added, r)
		}
	}
	return added, errs
}

func parseRange(text string, others dualstack.Prefixes) (netip.Prefix, error) {
	r, err := netip.ParsePrefix(text)
	if err != nil {
		return r, fmt.Errorf("%.80q is not a range such as 10.48.0.0/12", text)
	}
	overlapping := slices.IndexFunc(others, r.Overlaps)
	switch {
	case r != r.Masked():
		return r, fmt.Errorf("%s does not begin with its network address: write %s", r, r.Masked())
	case slices.ContainsFunc(special, r.Overlaps):
		return r, fmt.Errorf("%s contains reserved addresses: choose a private range", r)
	case !others.For(r.Addr()).IsValid():
		return r, fmt.Errorf("%s is an %s range, but the cluster does not use that IP family", r, dualstack.Family(r.Addr()))
	case r.Bits() > SubnetBits(r.Addr()):
		return r, fmt.Errorf("%s is smaller than one node's subnet, a /%d", r, SubnetBits(r.Addr()))
	case overlapping >= 0:
		return r, fmt.Errorf("%s overlaps the pod range %s", r, others[overlapping])
	}
	return r, nil
}

// Of returns the first ranges, and then the valid ranges of a Node's annotation.
func Of(n *corev1.Node, first dualstack.Prefixes) dualstack.Prefixes {
	added, _ := Parse(map[string]string{Key: n.Annotations[Annotation]}, first) // the leader corrects the annotation
	return slices.Concat(first, added)
}
