package console

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/console/browser"
	"github.com/holt-project/holt/e2e/console/demo"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheStateOfAVolumesBackups(t *testing.T) {
	programs := harness.RequirePrograms(t)
	ctx := t.Context()
	const prefix = "console-backups-"
	testkit.Must(t, harness.RemoveLeftovers(ctx, prefix))
	size := harness.Size{Servers: 1, Agents: 1, ServerFlags: map[string]string{"backup-to": t.TempDir()}}
	c, err := harness.Up(ctx, programs, fmt.Sprint(prefix, os.Getpid()), size, slog.New(slog.DiscardHandler))
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, c.Down(context.Background())) })
	b, err := browser.Start(ctx)
	testkit.Must(t, err)
	defer b.Close()
	s := scene{&demo.Demo{Cluster: c}, t, b}

	pod := harness.PodWithClaim("data", corev1.Container{Image: "holt.local/toolbox:1", Args: []string{"sleep"}})
	testkit.Must(t, c.API.Create(ctx, harness.Claims, harness.Claim("data", "local", "64Mi")))
	testkit.Must(t, c.API.Create(ctx, harness.PodsKind, pod))
	s.kubectl("wait pod/data --for=condition=Ready --timeout=2m")

	const volumes = "[aria-label=Volumes]"
	tab := s.open("/machines")
	tab.See(volumes, "Last good backup.*Waiting.*the first backup has not been taken yet")
	s.holt("volume", "backup", "data")
	tab.See(volumes, "Waiting.* ago.*holt keys export")
	s.holt("keys", "export", filepath.Join(t.TempDir(), "keyring.json"))
	tab.See(volumes+" tr", "^data .* ago")
	tab.Miss(volumes, "Waiting")

	s.kubectl("annotate pvc data volumes.holt.dev/incomplete=true")
	tab.See(volumes, "Unprotected.* ago.*an import into the PVC has not finished")
	s.axe(tab, "backups")
}
