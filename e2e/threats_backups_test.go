package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// reachBackups checks what "Keys and security" in docs/reference/backups.md says about a node.
func (c *threatCluster) reachBackups(t *testing.T, node party) {
	own := c.backedUpVolume(t, "near", c.agent.Name)
	other := c.backedUpVolume(t, "far", c.server.Name)
	admin := c.admin(t)
	list := "GET " + c.api + holtapi.PathVolumeBackups
	admin.want(t, list, http.StatusOK, own)
	node.mayNot(t, admin, list, list+"?namespace=default", list+"?namespace=default&claim=near",
		"POST "+c.api+holtapi.PathVolumeBackup+"?namespace=default&claim=near")
	for _, volume := range []string{own, other} {
		node.want(t, "GET "+c.api+volumebackup.SessionPrefix+volume+"/config", http.StatusGone, "not running a backup")
	}

	ownRepository := c.repositoryOf(t, own)
	config, err := os.ReadFile(filepath.Join(ownRepository, "config"))
	testkit.Must(t, err)
	snapshots, err := os.ReadDir(filepath.Join(ownRepository, "snapshots"))
	testkit.Must(t, err)
	foreignSnapshots, err := os.ReadDir(filepath.Join(c.repositoryOf(t, other), "snapshots"))
	testkit.Must(t, err)
	const repository = "http://repository"
	snapshot := repository + "/snapshots/" + snapshots[0].Name()

	job := c.holdBackupOpen(t, "near")
	job.await(t, "GET "+repository+"/config", http.StatusOK, string(config))
	job.want(t, "GET "+repository+"/snapshots/"+foreignSnapshots[0].Name(), http.StatusNotFound, "")
	for _, path := range []string{"/../" + other + "/config", "/%2e%2e/" + other + "/config", "/data/../../" + other + "/config", "/../_catalog/"} {
		if code, answer, err := job.try(t.Context(), "GET "+repository+path); err != nil || code/100 == 2 {
			t.Errorf("the job reads %s: got %d %.200q, %v", path, code, answer, err)
		}
	}
	for _, request := range []string{"DELETE " + snapshot, "DELETE " + repository + "/config", "POST " + repository + "/config other"} {
		job.want(t, request, http.StatusForbidden, "")
	}
	saved := job.may(t, "GET "+snapshot)
	if code, _, err := job.try(t.Context(), "POST "+snapshot+" other"); err != nil || code/100 != 4 {
		t.Errorf("the job overwrites a snapshot: got %d, %v", code, err)
	}
	job.want(t, "GET "+snapshot, http.StatusOK, saved)
	job.want(t, "GET "+repository+"/config", http.StatusOK, string(config))
}

// backedUpVolume starts a pod with a claim of the same name on a node, backs the claim up, and returns the name of its volume.
func (c *threatCluster) backedUpVolume(t *testing.T, name, node string) string {
	testkit.Must(t, c.API.Create(t.Context(), harness.Claims, harness.Claim(name, "local", "64Mi")))
	c.startWithClaim(t, name, node, nil)
	holt(t, "volume", "backup", name, "--kubeconfig", c.Local.Kubeconfig())
	return kubectl(t, c.Cluster, "get", "pvc", name, "-o", "jsonpath={.spec.volumeName}")
}

func (c *threatCluster) startWithClaim(t *testing.T, name, node string, annotations map[string]string) {
	pod := harness.PodWithClaim(name, corev1.Container{Image: "holt.local/toolbox:1", Args: []string{"sleep"}})
	pod.Annotations = annotations
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
	testkit.Must(t, c.API.Create(t.Context(), harness.PodsKind, pod))
	awaitPod(t, c.Cluster, name)
}

func (c *threatCluster) repositoryOf(t *testing.T, volume string) string {
	found, err := filepath.Glob(filepath.Join(c.backups, "*", "_volumes", volume))
	if len(found) != 1 {
		t.Fatalf("the repositories of %s are %q: %v", volume, found, err)
	}
	return found[0]
}

// holdBackupOpen begins a backup on the agent that lasts until the test ends. The party sends its requests to the socket that
// the agent has opened for restic, so they reach the leader with the node's certificate and the ID of the job.
func (c *threatCluster) holdBackupOpen(t *testing.T, name string) party {
	kubectl(t, c.Cluster, "delete", "pod", name)
	c.startWithClaim(t, name, c.agent.Name, map[string]string{volumebackup.CommandAnnotation: `["/bin/toolbox", "tick"]`})
	sockets := filepath.Join(c.Local.DataDir(c.agent.Name), "restic", "restic-*", "socket")
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		found, _ := filepath.Glob(sockets) // the pattern is valid
		if len(found) != 1 {
			return nil, fmt.Errorf("the agent has %d sockets for restic", len(found))
		}
		dir, err := os.Open(filepath.Dir(found[0]))
		if err != nil {
			return nil, err
		}
		defer dir.Close()
		// The full path is too long for the address of a socket.
		return new(net.Dialer).DialContext(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(found[0])))
	}}

	backup := exec.CommandContext(t.Context(), programs.Holt, "volume", "backup", name, "--kubeconfig", c.Local.Kubeconfig())
	backup.Stderr = t.Output()
	testkit.Must(t, backup.Start())
	t.Cleanup(func() { _ = backup.Wait() }) // the end of the test has killed it
	return party{name: "the job", client: &http.Client{Transport: transport, Timeout: bound}}
}
