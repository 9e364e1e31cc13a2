package agent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/holt-project/holt/agent/backup"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/scrapeauth"
	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/internal/join"
)

// shutdownTimeout is how long a stopping agent waits for the requests on its port.
const shutdownTimeout = 2 * time.Second

// maxKubeletConnections bounds the open connections of the port. It also uses at most an eighth of the file descriptors.
const maxKubeletConnections = 16 << 10

// kubeletPort serves logs, streams, metrics, upgrades, and the documents that tools read from a kubelet.
type kubeletPort struct {
	listener net.Listener
	server   *http.Server
	conns    *connlimit.Limiter
}

// listenKubelet opens the port. Open streams are closed when ctx ends.
func listenKubelet(ctx context.Context, cfg *Config, self member, desired *desired, w *workloads, proxy *proxy.Proxy,
	sites *sites.Sites, backups *backup.Service) (kubeletPort, error) {
	listener, err := net.Listen("tcp", netip.AddrPortFrom(cfg.NodeIP, StreamPort).String())
	if err != nil {
		return kubeletPort{}, fmt.Errorf("kubelet port: %w; stop the process that is using the port", err)
	}
	handler := streams.Handler(streams.Config{
		LogDir: cfg.paths.PodLogs(), Allow: streams.FromServer, Pods: desired.Pods, RunningPods: w.pods.RunningPods,
		Metrics: metrics(cfg, self, w, proxy, sites), Probes: probeMetrics(w.pods), Stats: statsHandler(w.health.meter, proxy, sites, cfg.Log),
		Settings: kubeletSettings(cfg, self.identity.Grant), Sites: sites.AwaitRevision, Volumes: desired.transfers.Serve,
		VolumeData:     desired.inventory.Serve,
		Backups:        backups.Serve,
		AuthorizeToken: identifyScrapers(scrapeauth.New(self.api, cfg.Name, cfg.Log).Authorize),
		ImageSettings:  w.imageSettings,
		PodLogs:        w.logs.Handler(w.pods.LoggedPods),
	}, w.pods, cfg.Log)
	handler = withUpgrades(cfg.Upgrades, self.identity.GossipKeys, handler)
	handler = withRotation(cfg.Name, self, w.pods, handler)
	server := streams.NewServer(ctx, identifyCertificates(handler), cfg.Log)
	server.ConnContext = connlimit.WithConn
	server.TLSConfig = self.identity.ServerTLS("h2", "http/1.1")
	conns := connlimit.New(connlimit.Fit(maxKubeletConnections, 8), cfg.Log)
	return kubeletPort{conns.Listener(listener), server, conns}, nil
}

// identifyCertificates counts each connection that has a verified certificate toward the share of the certificate's name.
func identifyCertificates(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			connlimit.Identify(r.Context(), r.TLS.VerifiedChains[0][0].Subject.CommonName)
		}
		next.ServeHTTP(w, r)
	})
}

type tokenAuthorizer = func(ctx context.Context, token, subresource string) error

// identifyScrapers counts all connections with an authorized token toward one share.
func identifyScrapers(authorize tokenAuthorizer) tokenAuthorizer {
	return func(ctx context.Context, token, subresource string) error {
		err := authorize(ctx, token, subresource)
		if err == nil {
			connlimit.Identify(ctx, "metrics scrapers")
		}
		return err
	}
}

// serve returns after shutdown.
func (k kubeletPort) serve(context.Context) error { return k.server.ServeTLS(k.listener, "", "") }

// serveTunnel returns when the tunnel has closed.
func (k kubeletPort) serveTunnel(streams net.Listener) {
	_ = k.server.ServeTLS(k.conns.Listener(streams), "", "") // the error only says that
}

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
