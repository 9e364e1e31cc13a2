package csi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// nodeIDAnnotation is a JSON map on the Node from each driver to its ID for the node. The agent also uses it as the list of
// drivers that may be in the CSINode, so a driver is added here first and removed here last.
const nodeIDAnnotation = "csi.volume.kubernetes.io/nodeid"

// reannounceInterval is how soon the agent notices a deleted CSINode, or a new period in a CSIDriver.
const reannounceInterval = 5 * time.Minute

var errTopology = errors.New("detected topology value collision")

// syncDrivers announces the drivers that are missing from the cached Node, and withdraws those that are gone. Until
// startGrace is over, it leaves the previous agent's drivers alone, because they may still register.
// A driver that fails does not stop the others, and the error lists every failure.
func (n *Node) syncDrivers(ctx context.Context, cached *corev1.Node, graceOver bool) error {
	return n.announcing.with(ctx, func() (errs error) {
		drivers, _ := n.currentDrivers()
		ids := nodeIDs(cached)
		for _, d := range drivers {
			switch age := time.Since(d.announced); {
			case d.limitPeriod > 0 && age >= d.limitPeriod:
				errs = errors.Join(errs, n.updateLimit(ctx, d))
			case age >= reannounceInterval || ids[d.name] != d.info.NodeID:
				errs = errors.Join(errs, n.announce(ctx, d))
			}
		}
		for name := range ids {
			n.mu.Lock()
			seen := n.seen[name]
			n.mu.Unlock()
			if drivers[name] == nil && (seen || graceOver) {
				errs = errors.Join(errs, n.withdraw(ctx, name))
			}
		}
		return errs
	})
}

// updateLimit asks a driver again how many volumes the node can take. The caller holds announcing, so the call has a short
// timeout.
func (n *Node) updateLimit(ctx context.Context, d *driver) error {
	short, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	info, err := d.readInfo(short)
	if err == nil {
		d.info.MaxVolumes = info.MaxVolumes
	}
	// If the driver did not answer, announce it with its old limit, and still return the error.
	return errors.Join(err, n.announce(ctx, d))
}

// announce writes a driver's node ID, topology and limit into the Node and the CSINode.
// If it fails halfway, the earlier writes stay, and it is safe to call again.
func (n *Node) announce(ctx context.Context, d *driver) error {
	topology := d.info.Topology.Segments
	node, err := n.changeNode(ctx, "", func(node *corev1.Node) error {
		for key, value := range topology {
			if old, ok := node.Labels[key]; ok && old != value {
				return fmt.Errorf("%w: the CSI driver %s reports %s=%s, but that label is %q on the node; correct the node's label",
					errTopology, d.name, key, value, old)
			}
			metav1.SetMetaDataLabel(&node.ObjectMeta, key, value)
		}
		setNodeID(node, d.name, d.info.NodeID)
		return nil
	})
	if err != nil {
		return err
	}
	entry := storagev1.CSINodeDriver{Name: d.name, NodeID: d.info.NodeID, TopologyKeys: slices.Sorted(maps.Keys(topology))}
	if d.info.MaxVolumes > 0 {
		entry.Allocatable = &storagev1.VolumeNodeResources{Count: new(int32(min(d.info.MaxVolumes, math.MaxInt32)))}
	}
	if err := n.setEntry(ctx, node, d.name, &entry); err != nil {
		return err
	}
	spec, err := n.driverSpec(ctx, d.name)
	if err == nil {
		d.announced = time.Now()
		d.limitPeriod = time.Duration(min(ptr.Deref(spec.NodeAllocatableUpdatePeriodSeconds, 0), math.MaxInt32)) * time.Second
	}
	return err
}

// withdraw removes a driver from the CSINode and the annotation. Its labels stay, because volumes select nodes by them.
func (n *Node) withdraw(ctx context.Context, name string) error {
	if err := n.setEntry(ctx, nil, name, nil); err != nil {
		return err
	}
	_, err := n.changeNode(ctx, "", func(node *corev1.Node) error {
		setNodeID(node, name, "")
		return nil
	})
	return err
}

// setEntry replaces a driver's entry in the CSINode, or removes it if entry is nil. The owner is needed for an entry.
func (n *Node) setEntry(ctx context.Context, owner *corev1.Node, name string, entry *storagev1.CSINodeDriver) error {
	return untilNoConflict(func() error {
		object := &storagev1.CSINode{}
		err := n.cfg.API.Get(ctx, csiNodesGVR, "", n.cfg.Name, object)
		// A missing CSINode is treated as empty, and is created below if there is an entry to add.
		missing := apierrors.IsNotFound(err)
		if err != nil && !missing {
			return err
		}
		before := object.DeepCopy()
		i := slices.IndexFunc(object.Spec.Drivers, func(e storagev1.CSINodeDriver) bool { return e.Name == name })
		if i >= 0 && (entry == nil || !canUpdateInPlace(&object.Spec.Drivers[i], entry)) {
			object.Spec.Drivers = slices.Delete(object.Spec.Drivers, i, i+1)
			i = -1
			if err := n.cfg.API.Update(ctx, csiNodesGVR, object, ""); err != nil {
				return err
			}
		}
		if entry == nil {
			return nil
		}
		if i < 0 {
			object.Spec.Drivers = append(object.Spec.Drivers, *entry)
		} else {
			object.Spec.Drivers[i] = *entry
		}
		object.Name = n.cfg.Name
		object.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: owner.Name, UID: owner.UID}}
		switch {
		case missing:
			return n.cfg.API.Create(ctx, csiNodesGVR, object)
		case equality.Semantic.DeepEqual(before, object):
			return nil
		}
		return n.cfg.API.Update(ctx, csiNodesGVR, object, "")
	})
}

// canUpdateInPlace reports whether the immutable fields of an entry stay the same. If not, the entry must be removed first.
func canUpdateInPlace(old, next *storagev1.CSINodeDriver) bool {
	return old.NodeID == next.NodeID && slices.Equal(old.TopologyKeys, next.TopologyKeys)
}

func nodeIDs(node *corev1.Node) map[string]string {
	var ids map[string]string
	_ = json.Unmarshal([]byte(node.Annotations[nodeIDAnnotation]), &ids) // a damaged annotation is written again
	return ids
}

// setNodeID removes the driver if id is empty.
func setNodeID(node *corev1.Node, driver, id string) {
	ids := map[string]string{}
	maps.Copy(ids, nodeIDs(node))
	ids[driver] = id
	if id == "" {
		delete(ids, driver)
	}
	text, _ := json.Marshal(ids)
	metav1.SetMetaDataAnnotation(&node.ObjectMeta, nodeIDAnnotation, string(text))
	if len(ids) == 0 {
		delete(node.Annotations, nodeIDAnnotation)
	}
}

// changeNode reads the Node, and writes it or its subresource if change has changed it. It starts over after a conflict.
func (n *Node) changeNode(ctx context.Context, subresource string, change func(*corev1.Node) error) (node *corev1.Node, err error) {
	err = untilNoConflict(func() error {
		node = &corev1.Node{}
		if err := n.cfg.API.Get(ctx, nodesGVR, "", n.cfg.Name, node); err != nil {
			return err
		}
		before := node.DeepCopy()
		if err := change(node); err != nil || equality.Semantic.DeepEqual(before, node) {
			return err
		}
		return n.cfg.API.Update(ctx, nodesGVR, node, subresource)
	})
	return node, err
}

func untilNoConflict(write func() error) (err error) {
	for range 10 {
		err = write()
		if !apierrors.IsConflict(err) {
			break
		}
	}
	return err
}
