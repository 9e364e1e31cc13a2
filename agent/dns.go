package agent

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/dnssettings"
	"github.com/holt-project/holt/internal/servicefeed"
)

// dnsSettingsWait is short, because older servers never give the settings.
const dnsSettingsWait = time.Second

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
