package dns

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/dnssettings"
)

// FollowSettings watches the administrator's ConfigMap, and passes it to Configure until ctx ends.
func (s *Server) FollowSettings(ctx context.Context, api *client.Client) {
	var maps *client.Cache[corev1.ConfigMap, *corev1.ConfigMap]
	maps = client.NewCache[corev1.ConfigMap](api, corev1.SchemeGroupVersion.WithResource("configmaps"),
		"metadata.namespace="+dnssettings.Namespace+",metadata.name="+dnssettings.Name, func() {
			var data map[string]string
			if m := maps.Get(dnssettings.Namespace, dnssettings.Name); m != nil {
				data = m.Data
			}
			settings, problems := dnssettings.Parse(data)
			for _, problem := range problems {
				s.log.Warn("ignoring an invalid DNS setting", "configmap", dnssettings.Name, "error", problem)
			}
			s.Configure(settings)
		}, s.log)
	maps.Run(ctx)
}
