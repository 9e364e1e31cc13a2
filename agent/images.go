package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/image/control"
	"github.com/holt-project/holt/internal/client"
)

// pullIdleTimeout is the minimum time that a pull waits for a server that has stopped responding.
const pullIdleTimeout = 3 * time.Second

// openImages opens the image store, and imports the archives of the import directory. A failed import is only logged, so
// that a bad archive cannot keep the agent from starting. Closing t closes the store and its connections.
func openImages(t *tasks, cfg *Config, self member) (*image.Store, error) {
	// Pulls have their own connections, so that watches and leases never queue behind a layer.
	pulls := client.Follow(self.identity.ClientTLS, func(c *tls.Config) *http.Transport { return client.NewTransport(c, pullIdleTimeout) })
	t.afterStop(pulls.CloseIdleConnections)
	images, err := image.Open(cfg.data("images"), image.Options{Registries: cfg.Registries,
		Servers:     image.Servers{URLs: self.api.Servers, Transport: pulls},
		HighPercent: cfg.ImageGCHigh, LowPercent: cfg.ImageGCLow, MinAge: cfg.ImageMinAge}, cfg.Log)
	if err != nil {
		return nil, err
	}
	t.afterStop(func() { _ = images.Close() }) // it only cancels pulls and unlocks the directory
	if cfg.ImportDir != "" {
		if err := images.ImportDir(t.ctx, cfg.ImportDir); err != nil {
			cfg.Log.Error("failed to import some images", "dir", cfg.ImportDir, "error", err)
		}
	}
	return images, nil
}

// maintainImages starts the garbage collection of images, and serves the socket of holt image.
func maintainImages(t *tasks, cfg *Config, images *image.Store, warn func(reason, message string)) {
	t.start(func(ctx context.Context) {
		images.CollectPeriodically(ctx, func(err error) { warn("FreeDiskSpaceFailed", err.Error()) })
	})
	t.startVital("image socket", func(ctx context.Context) error { return control.Serve(ctx, cfg.RunDir, images, cfg.Log) })
}

// nodeImages returns the largest images for the Node's status, as a kubelet does.
func nodeImages(images *image.Store) []corev1.ContainerImage {
	const maxImages = 50
	all := images.List()
	slices.SortFunc(all, func(x, y image.Image) int { return cmp.Or(cmp.Compare(y.Size, x.Size), cmp.Compare(x.ID, y.ID)) })
	var out []corev1.ContainerImage
	for _, img := range all[:min(len(all), maxImages)] {
		out = append(out, corev1.ContainerImage{Names: img.Names, SizeBytes: img.Size})
	}
	return out
}
