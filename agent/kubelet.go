package agent

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/scrapeauth"
	"github.com/holt-project/holt/agent/streams"
)

// kubeletHandler serves the agent's port: logs, streams, and the documents that tools read from a kubelet.
func kubeletHandler(a *agent) http.Handler {
	return streams.Handler(streams.Config{
		LogDir: a.data("logs"), Allow: allow, Pods: a.desired.Pods,
		Metrics: metrics(a.Name, a.pods, a.proxy, a.sites), Probes: probeMetrics(a.pods), Stats: a.health.meter.Handler(),
		Settings: kubeletSettings(a), Sites: a.sites.AwaitRevision, AuthorizeToken: scrapeauth.New(a.client, a.Name, a.Log).Authorize,
	}, a.pods, a.Log)
}

// kubeletSettings returns the agent's settings that a KubeletConfiguration has a field for.
func kubeletSettings(a *agent) map[string]any {
	return map[string]any{
		"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		"address": a.NodeIP, "port": StreamPort,
		"authentication": map[string]any{"anonymous": map[string]bool{"enabled": false}, "webhook": map[string]bool{"enabled": true}},
		"clusterDomain":  a.grant.Cluster.Domain, "clusterDNS": []netip.Addr{a.grant.Cluster.DNS}, "resolvConf": a.ResolvConf,
		"cgroupDriver": "cgroupfs", "cgroupRoot": a.CgroupRoot, "podPidsLimit": a.PodMaxPids,
		"staticPodPath": cmp.Or(a.StaticPods, a.data("manifests")), "podLogsDir": a.data("logs"),
		"imageGCHighThresholdPercent": a.ImageGCHigh, "imageGCLowThresholdPercent": a.ImageGCLow,
		"imageMinimumGCAge":                a.ImageMinAge.String(),
		"allowedUnsafeSysctls":             a.AllowedUnsafeSysctls,
		"systemReserved":                   pairs(a.SystemReserved, "="),
		"evictionHard":                     pairs(a.Eviction.Hard, "<"),
		"evictionSoft":                     pairs(a.Eviction.Soft, "<"),
		"evictionSoftGracePeriod":          pairs(a.Eviction.SoftGrace, "="),
		"evictionMinimumReclaim":           pairs(a.Eviction.MinimumReclaim, "="),
		"evictionMaxPodGracePeriod":        int(a.Eviction.MaxPodGrace.Seconds()),
		"evictionPressureTransitionPeriod": a.Eviction.Transition.String(),
		"shutdownGracePeriod":              a.Shutdown.All.String(),
		"shutdownGracePeriodCriticalPods":  a.Shutdown.Critical.String(),
	}
}

func pairs(list []string, separator string) map[string]string {
	out := map[string]string{}
	for _, pair := range list {
		if key, value, ok := strings.Cut(pair, separator); ok {
			out[key] = value
		}
	}
	return out
}

// probeMetrics serves the results of probes.
func probeMetrics(manager *pods.Manager) http.Handler {
	total := prometheus.NewDesc("prober_probe_total", "Checks of liveness, readiness and startup probes, by result.",
		[]string{"namespace", "pod", "pod_uid", "container", "probe_type", "result"}, nil)
	r := prometheus.NewRegistry()
	r.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		for s, n := range manager.ProbeCounts() {
			out <- prometheus.MustNewConstMetric(total, prometheus.CounterValue, float64(n),
				s.Namespace, s.Pod, string(s.UID), s.Container, string(s.Kind), s.Result)
		}
	}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}
