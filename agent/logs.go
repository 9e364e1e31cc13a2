package agent

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// keepLogs turns the retention of deleted pods' logs on or off, following a label on the EndpointSlice default/kubernetes.
func keepLogs(t *tasks, logs *logstore.Store, feed *servicefeed.Feed) {
	api := types.NamespacedName{Namespace: metav1.NamespaceDefault, Name: "kubernetes"}
	t.afterStop(logs.Close)
	t.start(func(ctx context.Context) {
		feed.Follow(ctx, func([]servicefeed.Entry) {
			for _, slice := range feed.Get(api).Slices {
				if slice.Name == api.Name { // users may add other slices
					logs.SetOff(slice.Labels[podlogs.OffLabel] != "")
				}
			}
		})
	})
}
