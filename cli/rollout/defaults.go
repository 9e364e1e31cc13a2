package rollout

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

const systemConfigMaps = "/api/v1/namespaces/kube-system/configmaps/"

// announceDefaults prints the safe defaults that the leader will turn on after the upgrade. It changes nothing itself, so a
// cluster that is upgraded by hand gets them too.
func (r *rollout) announceDefaults(ctx context.Context) error {
	var changes []string
	err := r.retry(ctx, retryTimeout, func() (err error) {
		changes, err = r.comingDefaults(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("find out which defaults the upgrade changes: %w", err)
	}
	if len(changes) > 0 {
		r.out.Print("once every machine runs a release after v0.4.0:")
	}
	for _, change := range changes {
		r.out.Printf("  - %s", change)
	}
	return nil
}

func (r *rollout) comingDefaults(ctx context.Context) (changes []string, err error) {
	hasDefaults, err := r.find(ctx, systemConfigMaps+safedefaults.ConfigMap, &corev1.ConfigMap{})
	if err != nil || hasDefaults {
		return nil, err
	}
	trashIsOn, err := r.find(ctx, systemConfigMaps+volumedata.TrashName, &corev1.ConfigMap{})
	if err != nil {
		return nil, err
	}
	if !trashIsOn {
		changes = append(changes, "the trash is turned on, and keeps the data of deleted volumes for a day; "+
			"to turn it off for good, run holt volume trash off afterward")
	}
	encryption, err := r.comingEncryption(ctx)
	return append(changes, encryption...), err
}

func (r *rollout) comingEncryption(ctx context.Context) (changes []string, err error) {
	var stored corev1.ConfigMap
	isStored, err := r.find(ctx, systemConfigMaps+nodenet.ConfigMap, &stored)
	if err != nil {
		return nil, err
	}
	var list corev1.NodeList
	if err := r.get(ctx, "/api/v1/nodes", &list); err != nil {
		return nil, err
	}
	var nodes []*corev1.Node
	for i := range list.Items {
		if node := &list.Items[i]; nodenet.ObeysSetting(node) {
			nodes = append(nodes, node)
		}
	}
	var records copies.List
	if _, err := r.find(ctx, "/apis/"+copies.Resource.GroupVersion().String()+"/"+copies.Resource.Resource, &records); err != nil {
		return nil, err
	}

	setting := nodenet.EncryptAuto
	if isStored {
		setting, _ = nodenet.ParseSetting(stored.Data) // the leader uses the same fallback
	} else if exposed := nodenet.ExposedNode(nodes); exposed != "" {
		changes = append(changes, fmt.Sprintf("pod traffic is encrypted, because node %s uses a public address: allow UDP port %d "+
			"between the nodes, or opt out beforehand with: kubectl -n kube-system create configmap %s --from-literal=%s=%s",
			exposed, ports.WireGuard, nodenet.ConfigMap, nodenet.EncryptionKey, nodenet.EncryptNever))
	}
	if count := volumesToEncrypt(records.Items, nodes, setting); count > 0 {
		changes = append(changes, fmt.Sprintf("replicated volumes are encrypted (%d in all), one at a time, if both of their nodes have "+
			"WireGuard in the kernel; each is Degraded for a moment: %s", count, copies.AllowTunnelPorts))
	}
	return changes, nil
}

// volumesToEncrypt counts the replicated volumes that the setting covers, and that are not encrypted by --wireguard already.
func volumesToEncrypt(records []copies.VolumeCopies, nodes []*corev1.Node, setting nodenet.Encryption) (count int) {
	for _, record := range records {
		primary, standby := record.Spec.Pair()
		if primary == nil {
			continue
		}
		pair := slices.DeleteFunc(slices.Clone(nodes), func(n *corev1.Node) bool { return n.Name != primary.Node && n.Name != standby.Node })
		if len(pair) == 2 && setting.CoversNodes(pair[0], pair[1]) && !nodenet.AlwaysEncrypt(pair...) {
			count++
		}
	}
	return count
}

// find is get for an object that may not exist.
func (r *rollout) find(ctx context.Context, path string, out any) (found bool, err error) {
	err = r.get(ctx, path, out)
	if statusCode(err) == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}
