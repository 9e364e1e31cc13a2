package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/enginetest"
)

// TestPushPage types the commands of docs/workloads/push.md and docs/operate/registry.md, with the real Podman.
func TestPushPage(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	page := openPage(t, c, "workloads/push.md")
	enginetest.Install(t, page.dir)
	write := func(name, text string) {
		testkit.Must(t, os.WriteFile(filepath.Join(page.dir, name), []byte(text), 0o600))
	}
	write("Dockerfile", "FROM oci-archive:base.tar\nCOPY version /\n")
	write("version", "first")
	page.typeLine("cp " + filepath.Join(programs.Images, "whoami.tar") + " base.tar")
	page.typeSection("Push and run", "Sent 3 of 3 layers", "\nholt.local/default/shop:1@sha256:")
	write("version", "second")
	page.typeSection("Push a new version", "Sent 1 of 3 layers", "image updated")
	page.typeSection("Sources", "Sent 0 of 3 layers", "holt.local/default/shop:2@", "holt.local/kube-public/shop:3@")
	page.typeSection("Other clients", "Login Succeeded")
	page.typeLine("kubectl set image deployment/shop shop=holt.local/default/shop:4 && kubectl rollout status deployment/shop")

	page = openPage(t, c, "operate/registry.md")
	page.typeSection("List and delete images", "holt.local/default/shop:1", `"shop:2" deleted`)
	page.typeSection("Backups", "images holds all", "the cluster holds all")
}
