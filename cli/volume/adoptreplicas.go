package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// This file adopts the data of a replicated volume. No record can say which replica has the latest writes, but DRBD's metadata
// can. So two replicas are adopted as if their record came from a backup, and stay closed until DRBD has compared them.

// chooseReplicas selects two replicas, or a single one if the user accepts the loss. usable is true if the volume works as it
// is.
func (a *adopter) chooseReplicas(candidates []volumedata.Found, usable bool) ([]volumedata.Found, error) {
	if a.Node == "" {
		candidates = append(candidates, a.survivors()...)
	}
	if kept := slices.DeleteFunc(slices.Clone(candidates), volumedata.Found.InTrash); len(kept) >= 2 {
		candidates = kept // a replica that was discarded stays in the trash for a while
	}
	switch {
	case len(candidates) == 2:
		for _, f := range candidates {
			if !a.disks.Ready(f.Node) {
				return nil, fmt.Errorf("node %s has one of the two replicas, but is not Ready; start it, "+
					"or choose the other replica with --node and --accept-loss", f.Node)
			}
		}
		return candidates, nil
	case len(candidates) > 2:
		return nil, fmt.Errorf("there are replicas of volume %s on %s; remove all but two with holt volume discard, "+
			"starting with the one that the volume left first, or choose one with --node and --accept-loss", a.Volume, nodesOf(candidates))
	case a.AcceptLoss:
		return candidates, nil
	}
	alternative := "start the node that has the other replica"
	switch {
	case usable:
		alternative = "keep the replicas that the volume has"
	case a.Node != "":
		alternative = "omit --node, so that two replicas are compared"
	}
	return nil, fmt.Errorf("the replica on node %s may lack writes that only another replica has; %s, or pass --accept-loss to use it anyway",
		candidates[0].Node, alternative)
}

// survivors returns the replicas that the record lists and that their nodes still have.
func (a *adopter) survivors() (all []volumedata.Found) {
	if a.v.record == nil {
		return nil
	}
	spec := a.disks.Actual(a.v.records())
	for _, c := range spec.Copies {
		if c.State != copies.Retired && c.Size > 0 && !c.Failed && a.disks.Ready(c.Node) {
			image := &volumedata.Image{ID: c.ID, Size: c.Size, Replica: true}
			all = append(all, volumedata.Found{Node: c.Node, Data: volumedata.Data{Volume: a.Volume, Kind: transfer.Image, Image: image}})
		}
	}
	return all
}

// setReplicas replaces the copies of a replicated volume with the chosen ones.
func (a *adopter) setReplicas(ctx context.Context, spec *copies.Spec) error {
	all, err := a.records(ctx, "")
	if err != nil {
		return err
	}
	// The server generates a new secret, which keeps the old replicas from connecting.
	mirror := &copies.Mirror{Primary: a.chosen[0].Node}
	if spec.Mirror != nil {
		mirror.Port = spec.Mirror.Port
		mirror.Counter = spec.Mirror.Counter + 1
		// A primary that stays may have the volume open, and naming another one would kill its pods.
		if holds(a.chosen, spec.Mirror.Primary) && holds(a.survivors(), spec.Mirror.Primary) {
			mirror.Primary = spec.Mirror.Primary
			mirror.InUse = spec.Mirror.InUse
		}
	} else if mirror.Port, err = lastFreePort(all); err != nil {
		return err
	}
	spec.Mirror = mirror

	// The IDs 1 and 2 mean that both replicas begin as zeros, and that their first resync may skip most blocks.
	const firstFullySyncedID = 3
	id := max(spec.NextID(), firstFullySyncedID)
	for _, f := range a.chosen {
		id = max(id, f.Image.ID+1)
	}
	var replicas []copies.Copy
	for i, f := range a.chosen {
		replicas = append(replicas, copies.Copy{Node: f.Node, ID: id + int64(i), State: copies.Current, Size: f.Image.Size})
	}
	if len(replicas) == 2 {
		mirror.Restored = true
		spec.Copies = replicas
		return nil
	}
	standby, err := a.standby(ctx, spec, all)
	if err != nil {
		return err
	}
	mirror.LossAccepted = true
	spec.Copies = append(replicas, copies.Copy{Node: standby, ID: id + 1, State: copies.Stale})
	return nil
}

func holds(all []volumedata.Found, node string) bool {
	return slices.ContainsFunc(all, func(f volumedata.Found) bool { return f.Node == node })
}

// lastFreePort counts down, because the leader hands out ports from the other end at the same time.
func lastFreePort(all []copies.VolumeCopies) (int32, error) {
	used := map[int32]bool{}
	for _, record := range all {
		if record.Spec.Mirror != nil {
			used[record.Spec.Mirror.Port] = true
		}
	}
	for port := int32(ports.LastMirror); port >= ports.FirstMirror; port-- {
		if !used[port] {
			return port, nil
		}
	}
	return 0, errors.New("all ports for replicated volumes are in use; delete one of those volumes")
}

// checkStandby fails if a single replica would have no node for its peer.
func (a *adopter) checkStandby(ctx context.Context) error {
	if len(a.chosen) != 1 || !a.isReplicated() {
		return nil
	}
	all, err := a.records(ctx, "")
	if err != nil {
		return err
	}
	_, err = a.standby(ctx, &copies.Spec{Request: max(a.bytes(), a.claimBytes()), FSType: a.fsType(), Mirror: &copies.Mirror{}}, all)
	return err
}

// standby returns a node for the second replica. It has no data for the volume, because the resync would overwrite that.
func (a *adopter) standby(ctx context.Context, spec *copies.Spec, all []copies.VolumeCopies) (string, error) {
	others := slices.DeleteFunc(all, func(record copies.VolumeCopies) bool { return record.Name == a.Volume })
	leakingNode := ""
	for _, name := range slices.Sorted(maps.Keys(a.disks.nodes)) {
		node := a.disks.nodes[name]
		if !isReady(node) || node.Spec.Unschedulable || a.mayHaveData(name) || checkRoom(&copies.VolumeCopies{Spec: *spec}, node, others) != nil {
			continue
		}
		leaks, err := a.wouldLeak(ctx, a.disks.nodes[a.chosen[0].Node], node)
		if err != nil {
			return "", err
		}
		if !leaks {
			return name, nil
		}
		leakingNode = name
	}
	if leakingNode != "" {
		return "", fmt.Errorf("the volume would be replicated across a public network unencrypted, because node %s or node %s has no WireGuard "+
			"in its kernel; install the kernel module wireguard there, and reboot", a.chosen[0].Node, leakingNode)
	}
	return "", errors.New("a replicated volume needs a second node that is Ready, has the DRBD kernel module and enough room, " +
		"and has no other data for this volume; add such a node, or remove the other data with holt volume discard")
}

// wouldLeak applies nodenet.Encryption.LeaksVolume with the cluster's setting.
func (a *adopter) wouldLeak(ctx context.Context, from, to *corev1.Node) (bool, error) {
	if !nodenet.EncryptAuto.LeaksVolume(from, to) {
		return false, nil // then it leaks under no setting
	}
	var stored corev1.ConfigMap
	err := a.API.Get(ctx, configMaps, metav1.NamespaceSystem, nodenet.ConfigMap, &stored)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the cluster's setting for encryption: %w", err)
	}
	setting, _ := nodenet.ParseSetting(stored.Data) // the leader uses the same fallback
	return setting.LeaksVolume(from, to), nil
}

// mayHaveData reports false only if the node's report shows that it has nothing under the volume's name.
func (a *adopter) mayHaveData(node string) bool {
	report, reported := a.disks.Report(node)
	if !reported || report.Problem != "" || report.Omitted > 0 || !report.Restored.IsZero() {
		return true
	}
	if slices.ContainsFunc(report.Data, func(d volumedata.Data) bool { return d.Volume == a.Volume }) {
		return true
	}
	if a.v.record == nil {
		return false
	}
	own := a.v.record.Spec.On(node)
	return own != nil && own.Size > 0 && !a.disks.Missing(node, a.Volume)
}
