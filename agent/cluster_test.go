package agent

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/client"
	fencing "github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/nodes/nodepeer"
	"github.com/holt-project/holt/internal/gossip"
)

// Until it has the Services, their endpoints and the Nodes, an agent that was started again does not know where to send a client.
func TestServicesAreUsedOnlyWhenComplete(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("watch") {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		_, _ = io.WriteString(w, `{"metadata":{"resourceVersion":"5"},"items":[]}`)
	}))
	defer api.Close()
	c, err := client.New([]string{api.URL}, nil, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	view := newCluster(&Config{Name: "node", DataDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}, c, false)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	complete := make(chan bool, 1)
	wg.Go(func() {
		view.feed.Follow(ctx, func([]servicefeed.Entry) {
			complete <- isClosed(view.slices.Synced()) && isClosed(view.nodes.Synced())
		})
	})
	wg.Go(func() { view.services.Run(ctx) })
	<-view.services.Synced()
	wg.Go(func() { view.slices.Run(ctx) })
	<-view.slices.Synced()
	wg.Go(func() { view.nodes.Run(ctx) })
	if !<-complete {
		t.Error("a follower got the Services before their endpoints or the Nodes")
	}
}

func TestTheViewOfNodesHasTheAnnotationsThatPeersRead(t *testing.T) {
	for _, key := range []string{fencing.Annotation, wireguard.Annotation, network.OverlayAnnotation, gossip.PortAnnotation, proxy.TunnelAnnotation} {
		n := &corev1.Node{}
		n.Annotations = map[string]string{key: "value"}
		if nodepeer.Of(n).Annotations[key] != "value" {
			t.Errorf("the view lacks %s", key)
		}
	}
}
