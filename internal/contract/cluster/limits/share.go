package limits

import (
	"fmt"
	"strconv"

	"k8s.io/apimachinery/pkg/api/resource"
)

// keptPart is the divisor for the part of a pool that one namespace must leave to the others.
const keptPart = 10

// Share bounds how much one namespace can take from a pool that all namespaces use. All shares follow the same rule: unless
// it is alone, a namespace must leave a tenth of the pool free, or as much as it uses itself if that is less.
//
// What a namespace has stored cannot be taken away, so the space for the others has to be kept before they ask for it. A
// namespace that uses little can take up to half of what is left, so even several large ones do not empty the pool.
type Share struct {
	// Name follows Prefix in the annotation that replaces the rule with a fixed amount.
	Name string
	// What describes the pool, and Advice tells the namespace's users how to use less of it.
	What, Advice string
	// Bytes is false for a pool that is a number of things.
	Bytes bool
}

// The shares.
var (
	ImageShare = &Share{Name: "image-share", Bytes: true, What: "the space for pushed images",
		Advice: "delete images that you no longer need"}
	VolumeShare = &Share{Name: "volume-share", Bytes: true, What: "the node's space for volumes",
		Advice: "request less, or delete volumes or volume snapshots that you no longer need"}
	ReplicatedPortShare = &Share{Name: "replicated-port-share", What: "the ports of replicated volumes",
		Advice: "use another storage class, or delete replicated volumes that you no longer need"}
	NodePortShare = &Share{Name: "node-port-share", What: "the node ports", Advice: NodePorts.Advice}
)

// Shares has every share. It must not be changed.
var Shares = []*Share{ImageShare, VolumeShare, ReplicatedPortShare, NodePortShare}

// Tenant is a namespace that asks for a part of a pool.
type Tenant struct {
	Namespace   string
	Annotations map[string]string
	// Alone says that there is no other namespace to keep anything for.
	Alone bool
}

// Pool is the state of a shared resource.
type Pool struct {
	Size, Free int64
	// Used returns the tenant's part. It may be slow, because Check does not call it while the pool has plenty of room.
	Used func() int64
}

// Check returns an error if taking more from the pool would exceed the tenant's share. The caller must check that the pool
// itself has enough left.
func (s *Share) Check(t Tenant, pool Pool, more int64) error {
	share, fixed := parse(t.Annotations[Prefix+s.Name])
	kept := pool.Size / keptPart
	if !fixed && (t.Alone || pool.Free-more >= kept) {
		return nil
	}
	used := pool.Used()
	reason := "an annotation sets its share"
	if !fixed {
		available := max(used+pool.Free, 0)
		share = max(available-kept, available/2)
		reason = "the rest is kept for other namespaces"
	}
	if used+more <= share {
		return nil
	}
	example := "NUMBER"
	if s.Bytes {
		example = "SIZE"
	}
	usage := fmt.Sprintf("it uses %s of %s, and needs %s more", s.format(used), s.format(share), s.format(more))
	if used > share {
		usage = fmt.Sprintf("its share is %s, and it already uses %s", s.format(share), s.format(used))
	}
	return fmt.Errorf("namespace %s would exceed its share of %s (%s; %s): %s, "+
		"or ask the cluster's operator to run `kubectl annotate --overwrite namespace %[1]s %[6]s=%[7]s`",
		t.Namespace, s.What, usage, reason, s.Advice, Prefix+s.Name, example)
}

// format rounds bytes down to a whole unit, so that small changes of the pool do not change the text of an Event.
func (s *Share) format(amount int64) string {
	if !s.Bytes {
		return strconv.FormatInt(amount, 10)
	}
	for _, unit := range []int64{1 << 30, 1 << 20, 1 << 10} {
		if amount >= 10*unit {
			amount -= amount % unit
			break
		}
	}
	return resource.NewQuantity(amount, resource.BinarySI).String()
}
