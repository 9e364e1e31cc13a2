package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestAFirstServerWithoutItsData boots the first server before the others after a power cut: once without its data disk, and
// once without any of its disks.
func TestAFirstServerWithoutItsData(t *testing.T) {
	alone(t)
	const first = "server-1"
	c := ownCluster(t, harness.Size{Servers: 3, Combined: true})
	data := c.Local.DataDir(first)
	disk := data + ".unmounted"
	cutPower := func() {
		for _, server := range c.Servers() {
			testkit.Must(t, c.Local.Kill(within(t, bound), server.Name))
		}
	}
	startOthers := func() {
		testkit.Must(t, c.Local.Start(within(t, bound), "server-2"))
		testkit.Must(t, c.Local.Start(within(t, bound), "server-3"))
	}

	cutPower()
	testkit.Must(t, os.Rename(data, disk))
	testkit.Must(t, c.Local.Start(within(t, bound), first))
	awaitServerLog(t, c, first, "rm "+c.Local.ClusterRecord(first))
	startOthers()
	awaitHolder(t, c, first)
	awaitOwnClusterAtVirtualIP(t, c)

	testkit.Must(t, c.Local.Kill(within(t, bound), first)) // its process may not have exited yet
	testkit.Must(t, os.Remove(data))                       // fails if the server has left a file in the mount point
	testkit.Must(t, os.Rename(disk, data))
	testkit.Must(t, c.Local.Start(within(t, bound), first))
	awaitMembers(t, c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")

	// Without its record, the server creates a cluster and takes the address, because nobody else has it.
	cutPower()
	testkit.Must(t, os.Rename(data, disk))
	testkit.Must(t, os.Remove(c.Local.ClusterRecord(first)))
	testkit.Must(t, c.Local.Start(within(t, bound), first))
	awaitHolder(t, c, "")
	startOthers()
	awaitServerLog(t, c, first, "another cluster uses the virtual IP")
	awaitHolder(t, c, first)
	awaitOwnClusterAtVirtualIP(t, c)
}

func awaitServerLog(t *testing.T, c *harness.Cluster, host, text string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), host+" logs "+text, func(context.Context) error {
		log, err := os.ReadFile(c.Local.LogFile(host))
		if err == nil && !strings.Contains(string(log), text) {
			return fmt.Errorf("its log is:\n%s", log)
		}
		return err
	}))
}

// awaitOwnClusterAtVirtualIP waits until a server that the cluster's CA has certified accepts a write at the virtual IP.
func awaitOwnClusterAtVirtualIP(t *testing.T, c *harness.Cluster) {
	t.Helper()
	config := virtualIPConfig(t, c)
	tlsConfig, err := rest.TLSConfigFor(config)
	testkit.Must(t, err)
	testkit.Must(t, harness.Await(within(t, bound), "the cluster serves at the virtual IP", func(context.Context) error {
		return createOverNewConnection(t.Context(), config, tlsConfig, "default", "written-"+strings.ToLower(rand.Text()))
	}))
}
