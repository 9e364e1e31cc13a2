package agent

import (
	"context"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/dnssettings"
)

// dnsSettingsWait is short, because older servers never give the settings.
const dnsSettingsWait = time.Second

// inClusterRanges also knows the ranges that ServiceCIDRs add later.
func inClusterRanges(a *agent) func(netip.Addr) bool {
	pods := a.grant.Cluster.ClusterCIDRs()
	return func(addr netip.Addr) bool { return pods.Contains(addr) || a.network.ServiceRanges().Contains(addr) }
}

// feedDNS passes Services and the administrator's settings to the DNS server. It calls fed after each batch of Services.
func feedDNS(ctx context.Context, wg *sync.WaitGroup, a *agent, fed func()) {
	var maps *client.Cache[corev1.ConfigMap, *corev1.ConfigMap]
	maps = client.NewCache[corev1.ConfigMap](a.client, configMapsGVR,
		"metadata.namespace="+dnssettings.Namespace+",metadata.name="+dnssettings.Name, func() {
			var data map[string]string
			if m := maps.Get(dnssettings.Namespace, dnssettings.Name); m != nil {
				data = m.Data
			}
			settings, problems := dnssettings.Parse(data)
			for _, problem := range problems {
				a.Log.Warn("a DNS setting is ignored", "configmap", dnssettings.Name, "error", problem)
			}
			a.dns.Configure(settings)
		}, a.Log)
	wg.Go(func() { maps.Run(ctx) })
	wg.Go(func() {
		a.cluster.feed.Follow(ctx, func(changed []servicefeed.Entry) {
			a.dns.Update(changed)
			fed()
		})
	})
}
