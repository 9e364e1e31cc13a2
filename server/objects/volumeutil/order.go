package volumeutil

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

const (
	mib = 1 << 20
	// maxRequest is more than any node offers, and keeps sums from overflowing.
	maxRequest = 1 << 52
)

// Order is the volume that a claim asks of Holt's driver.
type Order struct {
	Claim *corev1.PersistentVolumeClaim
	Class *storagev1.StorageClass
	// spec has no copies yet.
	spec copies.Spec
	// source is nil if the volume begins empty.
	source *Source
	// standbys lists up to two nodes that could hold the second copy. It is nil until Refusal needs it.
	standbys []string
	// standbyShare is the error of a node that could hold the second copy, if it were not for the namespace's share.
	standbyShare error
}

// OrderOf returns what a claim asks of a class of Holt's driver. The error is shown to users.
func OrderOf(v fsm.View, c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (o *Order, err error) {
	switch {
	case !SingleWriter(c):
		return nil, problem.Errorf(problem.AccessModeUnsupported,
			"a disk image is open on one node at a time, so it supports only ReadWriteOnce and ReadWriteOncePod")
	case c.Spec.Selector != nil:
		return nil, errors.New("claim Selector is not supported")
	case ptr.Deref(c.Spec.VolumeAttributesClassName, "") != "":
		return nil, errors.New("a disk image does not support volume attributes: create the claim without volumeAttributesClassName")
	}
	o = &Order{Claim: c, Class: class, spec: copies.Spec{FSType: fsTypeOf(c, class)}}
	for _, key := range slices.Sorted(maps.Keys(class.Parameters)) {
		if err := o.set(key, class.Parameters[key]); err != nil {
			return nil, fmt.Errorf("class %q: %w", class.Name, err)
		}
	}
	o.spec.Request = ImageSize(c, o.spec.FSType)
	o.source, err = SourceOf(v, c)
	if err != nil {
		return nil, err
	}
	if o.source != nil {
		if err := o.source.Fill(&o.spec); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// SingleWriter reports whether the claim's access modes need only one node.
func SingleWriter(c *corev1.PersistentVolumeClaim) bool {
	return !slices.Contains(c.Spec.AccessModes, corev1.ReadWriteMany) && !slices.Contains(c.Spec.AccessModes, corev1.ReadOnlyMany)
}

// set applies one parameter of the class.
func (o *Order) set(key, value string) error {
	var allowed []string
	switch key {
	case "copies":
		allowed = []string{"1", "2"}
		if value == "2" {
			o.spec.Mirror = &copies.Mirror{}
		}
	case "fsType", "csi.storage.k8s.io/fstype":
		allowed = []string{"ext4", "xfs"}
	case "mayPause": // AsSource reads it
		allowed = []string{"true", "false"}
	default:
		return fmt.Errorf("the parameter %q is unknown; %s supports \"copies\", \"fsType\" and \"mayPause\"", key, copies.Driver)
	}
	if !slices.Contains(allowed, value) {
		return fmt.Errorf("the parameter %s is %q, and must be %q or %q", key, value, allowed[0], allowed[1])
	}
	return nil
}

// ImageSize returns the claim's request in whole MiB, and at least the size that the file system needs.
func ImageSize(c *corev1.PersistentVolumeClaim, fsType string) int64 {
	request := c.Spec.Resources.Requests.Storage()
	least := int64(16 * mib)
	if request.Cmp(*resource.NewQuantity(maxRequest, resource.BinarySI)) > 0 {
		return maxRequest
	}
	if fsType == "xfs" {
		least = 300 * mib
	}
	return max(least, (request.Value()+mib-1)/mib*mib)
}

// ImageSizeInClass returns the size of the disk image that the claim's class creates for it, or 0 if the class does not belong
// to Holt's driver.
func ImageSizeInClass(v fsm.View, c *corev1.PersistentVolumeClaim) int64 {
	class := Class(v, ClassName(c))
	if class == nil || class.Provisioner != copies.Driver {
		return 0
	}
	return ImageSize(c, fsTypeOf(c, class))
}

// fsTypeOf returns the file system of the claim's disk image, or "" for a block device.
func fsTypeOf(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) string {
	if ptr.Deref(c.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock {
		return ""
	}
	return cmp.Or(class.Parameters["fsType"], class.Parameters["csi.storage.k8s.io/fstype"], "ext4")
}

// Request returns the bytes of each copy.
func (o *Order) Request() int64 { return o.spec.Request }

// Refusal returns why the node cannot hold the volume's first copy, or "". The text follows the words "node NAME", and has no
// amounts that differ between nodes. The room must be the same in all calls.
func (o *Order) Refusal(r *Room, node *corev1.Node) string {
	why, _ := o.Explain(r, node) // the amounts of a share differ between nodes
	return why
}

// Explain is like Refusal. If the reason is one of the namespace's shares, it also returns that share's error.
func (o *Order) Explain(r *Room, node *corev1.Node) (why string, share error) {
	switch {
	case o.source != nil && o.source.Node != node.Name:
		return "cannot read the data source, which is on node " + o.source.Node, nil
	case !Allows(o.Class, node):
		return "cannot match the allowedTopologies of class " + o.Class.Name, nil
	}
	if why := r.Refusal(node.Name, &o.spec); why != "" {
		return why, nil
	}
	if err := o.CheckShare(r, node.Name, o.spec.Request); err != nil {
		return "cannot reserve space for the volume within the namespace's share", err
	}
	if o.spec.Mirror == nil {
		return "", nil
	}
	if err := r.checkPortShare(o.Claim.Namespace); err != nil && !o.isImport() {
		return "cannot replicate the volume within the namespace's share of the ports", err
	}
	o.findStandbys(r)
	switch {
	case slices.ContainsFunc(o.standbys, func(other string) bool { return other != node.Name }):
		return o.whyNoSafeStandby(r, node.Name), nil
	case o.standbyShare != nil:
		return "cannot replicate the volume within the namespace's share of a second node", o.standbyShare
	}
	return "cannot replicate the volume: it needs a second node that is Ready and not cordoned, with the DRBD kernel module and enough free disk space", nil
}

// whyNoSafeStandby returns "" if some standby can be paired with the node without leaking the volume's data.
func (o *Order) whyNoSafeStandby(r *Room, node string) string {
	isSafe := func(standby string) bool { return standby != node && !linkBetween(r.view, node, standby).leaks() }
	if slices.ContainsFunc(o.standbys, isSafe) {
		return ""
	}
	// That list is only a sample, so look at all nodes before giving up.
	for other := range r.candidates(&o.spec, o.Class) {
		if isSafe(other.Name) && o.CheckShare(r, other.Name, o.spec.Request) == nil {
			return ""
		}
	}
	return "cannot replicate the volume: its data would cross a public network unencrypted, unless both nodes have WireGuard " +
		"in their kernels; install the kernel module wireguard on them, and reboot"
}

// CheckShare is Room.CheckShare for the claim's namespace.
func (o *Order) CheckShare(r *Room, node string, more int64) error {
	if o.isImport() {
		return nil
	}
	return r.CheckShare(o.Claim.Namespace, node, more)
}

// isImport reports whether an administrator is bringing data back, which no share may block. Admission keeps the namespace's
// own users from setting such a mark.
func (o *Order) isImport() bool {
	mark := o.Claim.Annotations[transfer.IncompleteAnnotation]
	return mark != "" && mark != transfer.WithinShares
}

func (o *Order) findStandbys(r *Room) {
	if o.standbys != nil {
		return
	}
	o.standbys = []string{}
	for node := range r.candidates(&o.spec, o.Class) {
		if err := o.CheckShare(r, node.Name, o.spec.Request); err != nil {
			o.standbyShare = err
			continue
		}
		o.standbys = append(o.standbys, node.Name)
		if len(o.standbys) == 2 {
			return
		}
	}
}

// Place takes the room for the volume with its first copy on a node that Refusal has accepted. It returns the new record's
// Spec, which lacks the port.
func (o *Order) Place(r *Room, node string) *copies.Spec {
	spec := o.spec.Clone()
	spec.Copies = []copies.Copy{{Node: node, ID: 1, State: copies.Current}}
	if spec.Mirror != nil {
		spec.Mirror.Primary = node
		withinShare := func(other string) bool { return o.CheckShare(r, other, spec.Request) == nil }
		if standby := r.standby(&spec, o.Claim, withinShare); standby != "" {
			spec.Copies = append(spec.Copies, copies.Copy{Node: standby, ID: 2, State: copies.Stale})
		}
	}
	r.TakeFor(o.Claim.Namespace, VolumeName(o.Claim), &spec)
	return &spec
}

// Fits reports whether Roomiest would find a node. It stops at the first such node.
func (o *Order) Fits(r *Room) bool {
	for node := range r.candidates(&o.spec, o.Class) {
		if o.Refusal(r, node) == "" {
			return true
		}
	}
	return false
}

// Roomiest returns the available node with the most room that can get the first copy. Otherwise the error has the nodes' reasons.
func (o *Order) Roomiest(r *Room) (best *corev1.Node, err error) {
	nodeByReason := map[string]string{} // the first node of each reason
	shareText := ""
	for stored := range r.view.List("nodes", "") {
		node := stored.Value.(*corev1.Node)
		why, share := o.Explain(r, node)
		if share != nil && shareText == "" {
			shareText = fmt.Sprintf(". On node %s, %v", node.Name, share)
		}
		if why == "" && !Available(node) {
			why = "is not Ready, or is cordoned"
		}
		if why != "" {
			nodeByReason[why] = cmp.Or(nodeByReason[why], node.Name)
		} else if best == nil || r.Free(node.Name) > r.Free(best.Name) {
			best = node
		}
	}
	if best != nil {
		return best, nil
	}
	text := "no node can take the volume"
	for _, why := range slices.Sorted(maps.Keys(nodeByReason))[:min(len(nodeByReason), maxReasons)] {
		text += fmt.Sprintf(". Node %s %s", nodeByReason[why], why)
	}
	return nil, problem.Wrap(problem.NoNodeForVolume, errors.New(text+shareText))
}

// maxReasons bounds the length of an Event.
const maxReasons = 4
