package agent

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	fencing "github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/ownaddr"
	"github.com/holt-project/holt/internal/pki"
)

// savedNode is the file in the data directory that holds a copy of the Node, so that the agent can start without a server.
const savedNode = "node.json"

// registration describes the agent's Node as it was when the agent started.
type registration struct {
	config       node.Config        // without Health, which needs the pods
	podCIDR      string             // the first subnet, as the Node has it
	subnets      dualstack.Prefixes // of this node's pods
	podRanges    dualstack.Prefixes // of all pods
	wireGuardKey wireguard.Key      // zero if it could not be saved
	// publicEndpoint is where outside nodes reach that key, or the zero value.
	publicEndpoint netip.AddrPort
}

// supportAnnotations tell the leader which rules this agent obeys.
func supportAnnotations(version string) map[string]string {
	return map[string]string{
		fencing.Annotation:                fencing.Version,
		podranges.SupportAnnotation:       version,
		appsleep.SupportAnnotation:        version,
		autoscale.SupportAnnotation:       version,
		composepod.SupportAnnotation:      version,
		composepod.RulesSupportAnnotation: version,
		safedefaults.SupportAnnotation:    version,
	}
}

// register creates or updates the Node. Without a server, it uses the Node that the previous agent saved.
func register(ctx context.Context, cfg *Config, self member, gossipPort string) (registration, error) {
	key, published, err := loadWireGuard(cfg, self.ips[0])
	if err != nil {
		return registration{}, err
	}
	hasKernelWireGuard := key != wireguard.Key{} && wireguard.KernelIsUsable()
	config := node.Config{Name: cfg.Name, IPs: self.ips, ExternalIPs: cfg.externalIPs(), StreamPort: StreamPort, DataDir: cfg.DataDir, Version: cfg.Version,
		Allocatable: cfg.allocatable,
		Measure:     func() map[string]string { return measureNetwork(cfg, self) },
		Annotations: map[string]string{
			localvolume.PathAnnotation: cfg.data("volumes"),
			wireguard.Annotation:       valueIf(cfg.WireGuard, published.String()),
			nodenet.OfferAnnotation:    published.String(),
			nodenet.KernelAnnotation:   valueIf(hasKernelWireGuard, cfg.Version),
			nodenet.OutsideAnnotation:  valueIf(self.outside, "true"),
			network.OverlayAnnotation:  string(cfg.Overlay),
			pki.MachineAnnotation:      pki.MachineID(self.identity.Certificate()),
			gossip.PortAnnotation:      gossipPort,
			proxy.TunnelAnnotation:     "true",
		}}
	maps.Copy(config.Annotations, supportAnnotations(cfg.Version))
	// If the Node has another address and an agent of this name answers there, this data directory is a copy.
	checkOriginal := func(n *corev1.Node) error {
		addresses := dualstack.NodeAddrs(n)
		if len(addresses) == 0 || addresses[0] == cfg.NodeIP {
			return nil
		}
		// An address that cannot be reached counts as having no agent, and is not an error.
		return join.CheckOriginal(ctx, self.identity.Identity(), cfg.DataDir, netip.AddrPortFrom(addresses[0], StreamPort))
	}
	n, err := node.New(config, node.Via(self.api), cfg.Log).RegisterOrResume(ctx, cfg.data(savedNode), checkOriginal)
	if err != nil {
		return registration{}, err
	}
	ranges := podranges.Of(n, self.identity.Grant.Cluster.ClusterCIDRs())
	publicEndpoint := wireguard.PublicEndpoint(published.Endpoint, cfg.externalIPs().For(self.ips[0]))
	return registration{config, n.Spec.PodCIDR, dualstack.PodSubnets(n), ranges, key, publicEndpoint}, nil
}

// measureNetwork returns the Node's annotations about the machine's network. It leaves out those that cannot be measured right now.
func measureNetwork(cfg *Config, self member) map[string]string {
	const maxNetworks = 64
	annotations := map[string]string{}
	if mtu, err := network.PathMTU(self.ips, cfg.MTU); err == nil {
		annotations[nodenet.MTUAnnotation] = strconv.Itoa(mtu)
	}
	if networks, err := ownaddr.Networks(); err == nil {
		annotations[nodenet.NetworksAnnotation] = valueIf(len(networks) <= maxNetworks, cmp.Or(networks.String(), nodenet.NoNetworks))
	}
	return annotations
}

func valueIf(condition bool, value string) string {
	if !condition {
		return ""
	}
	return value
}

// loadWireGuard returns the agent's private key, and the identity that its Node publishes. Without --wireguard, both are zero on a
// loopback address and on a full disk, neither of which may keep the agent from starting.
func loadWireGuard(cfg *Config, nodeIP netip.Addr) (wireguard.Key, wireguard.Identity, error) {
	endpoint, err := wireguard.ParseEndpoint(cmp.Or(cfg.WireGuardEndpoint, nodeIP.String()))
	isOptional := err != nil
	var key wireguard.Key
	if err == nil {
		key, err = wireguard.LoadKey(cfg.data("network", "wireguard.key"))
		isOptional = datadir.IsFull(err)
	}
	switch {
	case err == nil:
		return key, wireguard.Identity{PublicKey: key.PublicKey(), Endpoint: endpoint}, nil
	case isOptional && !cfg.WireGuard:
		cfg.Log.Warn("this node cannot encrypt pod traffic until the agent restarts", "error", err)
		err = nil
	}
	return wireguard.Key{}, wireguard.Identity{}, err
}

// reportNode waits until the Nodes are listed, and calls Config.Ready. Then it keeps the Node's status up to date until ctx
// ends.
func reportNode(ctx context.Context, cfg *Config, podCIDR string, registrar *node.Registrar, cluster *cluster, images *image.Store) {
	if !client.AwaitAll(ctx, cluster.own.Synced(), cluster.nodes.Synced()) {
		return
	}
	cfg.Log.Info("the node is registered", "node", cfg.Name, "pods", podCIDR)
	if cfg.Ready != nil {
		cfg.Ready()
	}
	registrar.Keep(ctx, cluster.wake.nodeStatus, cluster.ownNode, func() []corev1.ContainerImage { return nodeImages(images) })
}
