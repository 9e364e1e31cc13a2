package agent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/scrapeauth"
	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/join"
)

// shutdownTimeout is how long a stopping agent waits for the requests on its port.
const shutdownTimeout = 2 * time.Second

// kubeletPort serves logs, streams, metrics, upgrades, and the documents that tools read from a kubelet.
type kubeletPort struct {
	listener net.Listener
	server   *http.Server
}

// listenKubelet opens the port. Open streams are closed when ctx ends.
func listenKubelet(ctx context.Context, cfg *Config, self member, desired *desired, w *workloads, proxy *proxy.Proxy,
	sites *sites.Sites) (kubeletPort, error) {
	listener, err := net.Listen("tcp", netip.AddrPortFrom(cfg.NodeIP, StreamPort).String())
	if err != nil {
		return kubeletPort{}, fmt.Errorf("kubelet port: %w; stop the process that is using the port", err)
	}
	handler := streams.Handler(streams.Config{
		LogDir: cfg.paths.PodLogs(), Allow: streams.FromServer, Pods: desired.Pods, RunningPods: w.pods.RunningPods,
		Metrics: metrics(cfg, self, w, proxy, sites), Probes: probeMetrics(w.pods), Stats: statsHandler(w.health.meter, proxy, sites, cfg.Log),
		Settings: kubeletSettings(cfg, self.identity.Grant), Sites: sites.AwaitRevision, Volumes: desired.transfers.Serve,
		VolumeData:     desired.inventory.Serve,
		AuthorizeToken: scrapeauth.New(self.api, cfg.Name, cfg.Log).Authorize, PodLogs: w.logs.Handler(w.pods.LoggedPods),
	}, w.pods, cfg.Log)
	handler = withUpgrades(cfg.Upgrades, self.identity.GossipKeys, handler)
	handler = withRotation(cfg.Name, self, w.pods, handler)
	server := streams.NewServer(ctx, handler, cfg.Log)
	server.TLSConfig = self.identity.ServerTLS("h2", "http/1.1")
	return kubeletPort{listener, server}, nil
}

// serve returns after shutdown.
func (k kubeletPort) serve(context.Context) error { return k.server.ServeTLS(k.listener, "", "") }

func (k kubeletPort) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := k.server.Shutdown(ctx); err != nil {
		_ = k.server.Close() // disconnects clients that are following logs
	}
}

// kubeletSettings returns the agent's settings that a KubeletConfiguration has a field for.
func kubeletSettings(cfg *Config, grant join.Grant) map[string]any {
	return map[string]any{
		"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		"address": cfg.NodeIP, "port": StreamPort,
		"authentication": map[string]any{"anonymous": map[string]bool{"enabled": false}, "webhook": map[string]bool{"enabled": true}},
		"clusterDomain":  grant.Cluster.Domain, "clusterDNS": []netip.Addr{grant.Cluster.DNS}, "resolvConf": cfg.ResolvConf,
		"cgroupDriver": "cgroupfs", "cgroupRoot": cfg.CgroupRoot, "podPidsLimit": cfg.PodMaxPids,
		"staticPodPath": cfg.staticPodDir(), "podLogsDir": cfg.paths.PodLogs(),
		"imageGCHighThresholdPercent": cfg.ImageGCHigh, "imageGCLowThresholdPercent": cfg.ImageGCLow,
		"imageMinimumGCAge":                cfg.ImageMinAge.String(),
		"allowedUnsafeSysctls":             cfg.AllowedUnsafeSysctls,
		"systemReserved":                   pairs(cfg.SystemReserved, "="),
		"evictionHard":                     pairs(cfg.Eviction.Hard, "<"),
		"evictionSoft":                     pairs(cfg.Eviction.Soft, "<"),
		"evictionSoftGracePeriod":          pairs(cfg.Eviction.SoftGrace, "="),
		"evictionMinimumReclaim":           pairs(cfg.Eviction.MinimumReclaim, "="),
		"evictionMaxPodGracePeriod":        int(cfg.Eviction.MaxPodGrace.Seconds()),
		"evictionPressureTransitionPeriod": cfg.Eviction.Transition.String(),
		"shutdownGracePeriod":              cfg.Shutdown.All.String(),
		"shutdownGracePeriodCriticalPods":  cfg.Shutdown.Critical.String(),
	}
}

// pairs turns a list of KEY, separator, VALUE into a map. It skips entries without the separator.
func pairs(list []string, separator string) map[string]string {
	out := map[string]string{}
	for _, pair := range list {
		if key, value, ok := strings.Cut(pair, separator); ok {
			out[key] = value
		}
	}
	return out
}
