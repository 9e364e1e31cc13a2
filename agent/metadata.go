package agent

import (
	"context"
	"log/slog"
	"net/url"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/client"
)

// metadataLabel selects the namespaces, besides kube-system, whose pods may reach a cloud's metadata service.
const metadataLabel = "holt.dev/metadata-service=true"

// metadataAccess tells the network which pods may reach a cloud's metadata service.
type metadataAccess struct {
	network *network.Network
	log     *slog.Logger
	labeled *client.Cache[corev1.Namespace, *corev1.Namespace]
	changed signal

	// mu keeps a starting pod from overwriting a newer decision with an older one.
	mu sync.Mutex
}

func newMetadataAccess(podNet *network.Network, cluster *cluster) *metadataAccess {
	m := &metadataAccess{network: podNet, log: cluster.log, changed: newSignal()}
	m.labeled = client.NewCache[corev1.Namespace](cluster.api, namespacesGVR, "", m.changed.raise, cluster.log)
	m.labeled.Query = url.Values{"labelSelector": {metadataLabel}}
	return m
}

// start applies each change of the labels to the pods that already run.
func (m *metadataAccess) start(t *tasks, desired *desired) {
	t.start(m.labeled.Run)
	t.start(func(ctx context.Context) {
		if !client.AwaitAll(ctx, m.labeled.Synced(), desired.synced) {
			return
		}
		m.changed.raise()
		onChange(ctx, m.changed, 0, func() {
			for _, pod := range desired.Pods() {
				if err := m.apply(pod); err != nil {
					m.log.Error("cannot apply the label "+metadataLabel+"; delete the pod", "namespace", pod.Namespace, "pod", pod.Name, "error", err)
				}
			}
		})
	})
}

// apply sets the access of one pod. Until the labels are known, the pod keeps what the previous agent gave it.
func (m *metadataAccess) apply(pod *corev1.Pod) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	isSystem := pod.Namespace == metav1.NamespaceSystem
	if !isSystem && !isClosed(m.labeled.Synced()) {
		return nil
	}
	allowed := isSystem || m.labeled.Get("", pod.Namespace) != nil
	return m.network.SetMetadataAccess(string(pod.UID), allowed)
}
