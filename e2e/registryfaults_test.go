package e2e

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/serverlist"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
)

// slowLayer takes 8 s from a server after slowDown.
const slowLayer = 16 << 20

// slowDown limits what a host sends, until the host is killed.
func slowDown(t *testing.T, room *diskRoom, host string) {
	mustRun(t, "tc", "-n", room.host(t, host).NetNS, "qdisc", "replace", "dev", "eth0", "root", "tbf", "rate", "16mbit", "burst", "64k", "limit", "256k")
}

func awaitTransfer(t *testing.T, c *harness.Cluster, host, pattern string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), host+" receives a layer", func(context.Context) error {
		if len(filesOver(c, host, pattern, 512<<10)) == 0 {
			return errors.New("it has no large file " + pattern)
		}
		return nil
	}))
}

// killedInPush cuts the power of the only server that has a layer, while the other servers fetch it.
func killedInPush(t *testing.T, room *diskRoom) {
	const victim = "server-1" // the first in the kubeconfig
	c := room.Cluster
	mustPush(t, c, randomArchive(t, 1), "default", "first:1") // a cluster's first image needs all servers
	slowDown(t, room, victim)
	var out strings.Builder
	push := exec.CommandContext(within(t, 2*bound), programs.Holt, "push", randomArchive(t, slowLayer), "large:1", "--kubeconfig", c.Local.Kubeconfig())
	push.Stdout = &out
	push.Stderr = &out
	testkit.Must(t, push.Start())
	awaitTransfer(t, c, anotherServer(c, victim), "images/uploads/*")
	if tags := kubectl(t, c, "get", "imagetag", "large:1", "--ignore-not-found"); tags != "" {
		t.Errorf("before a majority has the layer, there is %s", tags)
	}
	testkit.Must(t, c.Local.Kill(within(t, bound), victim))
	if err := push.Wait(); err != nil {
		t.Fatalf("holt push: %v\n%s", err, &out)
	}
	t.Log(&out)
	kubectl(t, c, "get", "imagetag", "large:1")
	for _, server := range c.Servers() {
		if err := lacksBlob(within(t, bound), c, server.Name); (err != nil) != (server.Name == victim) {
			t.Errorf("%s, while %s is away: %v", server.Name, victim, err)
		}
	}
	testkit.Must(t, room.disks[victim].Mount(within(t, bound)))
	testkit.Must(t, c.Local.Start(within(t, bound), victim))
	testkit.Must(t, harness.Await(within(t, bound), victim+" fetches what it missed", func(ctx context.Context) error {
		return lacksBlob(ctx, c, victim)
	}))
	room.sameState(t)
}

// killedInPull cuts the leader's power while a node gets a layer from it.
func killedInPull(t *testing.T, room *diskRoom) {
	c := room.Cluster
	agent := room.Agents()[0]
	ref := mustPush(t, c, randomArchive(t, slowLayer), "default", "large:2")
	urls := c.API.Servers()
	source := c.Servers()[slices.Index(urls, serverlist.Order(agent.Name, netip.MustParseAddr(agent.Address), urls)[0])].Name
	if leader := room.leader(t); leader != source {
		(&upgrade{t: t, cluster: c}).makeLeader(leader, source)
	}
	slowDown(t, room, source)
	runImage(t, c, "default", "large", "holt.local/whoami:1", "--override-type=strategic", `--overrides={"spec": {
		"containers": [{"name": "large", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}],
		"volumes": [{"name": "v", "image": {"reference": "`+ref.String()+`"}}]}}`)
	awaitTransfer(t, c, agent.Name, "images/tmp/layer-*/fs/random")
	testkit.Must(t, c.Local.Kill(within(t, bound), source))
	awaitOnePod(t, c, "default", "large")
	awaitLog(t, c, agent.Name, "resuming a download on a new connection")
	if events := kubectl(t, c, "get", "events"); strings.Contains(events, "Failed to pull") {
		t.Errorf("the pull has failed:\n%s", events)
	}
	testkit.Must(t, room.disks[source].Mount(within(t, bound)))
	testkit.Must(t, c.Local.Start(within(t, bound), source))
	room.sameState(t)
}

// pushToFullDisks leaves two of the three disks less room than the image needs, while clients write.
func pushToFullDisks(t *testing.T, room *diskRoom) {
	const left = 24 << 20
	c := room.Cluster
	archive := randomArchive(t, left)
	ballast := func(server string) string { return filepath.Join(c.Local.DataDir(server), "other-files") }
	for _, server := range []string{"server-1", "server-2"} {
		free, _, err := datadir.Space(c.Local.DataDir(server))
		testkit.Must(t, err)
		f, err := os.Create(ballast(server))
		testkit.Must(t, err)
		testkit.Must(t, errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, int64(free)-left), f.Close()))
	}
	testkit.Must(t, c.NewNamespace(within(t, bound), "full"))
	writer := harness.StartPacedWriter(t.Context(), c.API, "full", "written", 1)
	refusedPush(t, c, "server-1", archive, "disk is too full.*--image-reserve")
	refusedPush(t, c, "server-3", archive, "server server-[12]: .*disk is too full")
	awaitAcked(t, writer, 20)
	acked, _ := writer.Stop()
	room.sameState(t)
	checkWritten(t, c, "full", acked)
	if tag := kubectl(t, c, "get", "imagetag", "refused:1", "--ignore-not-found"); tag != "" {
		t.Errorf("a refused push has left %s", tag)
	}
	testkit.Must(t, os.Remove(ballast("server-1")))
	mustPush(t, c, archive, "default", "refused:1")
}
