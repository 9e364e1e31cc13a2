package e2e

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// TestLargeBackup restores a state of $HOLT_BACKUP_MB that does not compress. With -v it prints times and peak memory.
// The running cluster has $HOLT_BACKUP_SERVERS servers, each with $HOLT_BACKUP_CPU_PERCENT of a core.
func TestLargeBackup(t *testing.T) {
	sideBySide(t, short)
	megabytes, err := strconv.Atoi(cmp.Or(os.Getenv("HOLT_BACKUP_MB"), "10"))
	testkit.Must(t, err)
	restoreBothWays(t, programs.Holt, megabytes, 1)
}

func TestBackupOfTheRelease(t *testing.T) {
	testkit.Gate(t, "e2e-releases")
	eachRelease(t, short, func(t *testing.T, release string) {
		restoreBothWays(t, releasedBinary(t, release), 1, 0)
	})
}

// restoreBothWays lets the binary writer save a cluster. This build restores the backup into an empty folder, and into a
// new cluster. One cluster runs at a time.
func restoreBothWays(t *testing.T, writer string, megabytes, agents int) {
	dir := t.TempDir()
	file := filepath.Join(dir, "state.holt")
	keys := filepath.Join(dir, "keyring.json")
	t.Run("into an empty folder", func(t *testing.T) {
		p := programs
		p.Holt = filepath.Join(dir, "holt")
		testkit.Must(t, os.Symlink(writer, p.Holt))
		c := ownClusterOf(t, p, harness.Size{Servers: 1, Agents: agents})
		if agents > 0 {
			whoamiIn(t, c, "survivor", 1)
		}
		pods, err := c.Pods(t.Context(), "survivor", "")
		testkit.Must(t, err)
		kubectl(t, c, "annotate", "namespace", "default", "limits.holt.dev/bytes=2Gi")
		for i := range megabytes {
			testkit.Must(t, c.API.Create(t.Context(), secretsResource, randomSecret(i)))
		}
		logServerMemory(t, c, "filled")
		testkit.Must(t, os.WriteFile(keys, measured(t, writer, "keys", "export", "--kubeconfig", c.Local.Kubeconfig()), 0o600))
		measured(t, writer, "snapshot", "save", file, "--kubeconfig", c.Local.Kubeconfig())
		logServerMemory(t, c, "after the save")
		measured(t, programs.Holt, "snapshot", "inspect", file, "--keyring", keys)

		server := c.Servers()[0]
		testkit.Must(t, c.Local.KillProcess(t.Context(), server.Name))
		testkit.Must(t, os.RemoveAll(c.Local.DataDir(server.Name)))
		testkit.Must(t, os.Remove(p.Holt))
		testkit.Must(t, os.Symlink(programs.Holt, p.Holt))
		measured(t, p.Holt, "server", "restore", file, "--keyring", keys,
			"--name", server.Name, "--bind", server.Address, "--data-dir", c.Local.DataDir(server.Name))
		began := time.Now()
		testkit.Must(t, c.Local.Start(t.Context(), server.Name))
		_, err = c.AwaitSameState(within(t, 10*bound))
		testkit.Must(t, err)
		logServerMemory(t, c, fmt.Sprintf("started in %.1f s", time.Since(began).Seconds()))
		checkSecrets(t, c, megabytes)
		if agents > 0 { // the agent takes new pods without a new join, and has left its old pod alone
			whoamiIn(t, c, "later", 1)
			checkSameLives(t, c, "survivor", "", harness.Lives(pods))
		}
	})
	t.Run("into a running cluster", func(t *testing.T) {
		servers, err := strconv.Atoi(cmp.Or(os.Getenv("HOLT_BACKUP_SERVERS"), "1"))
		testkit.Must(t, err)
		c := ownCluster(t, harness.Size{Servers: servers})
		before, err := c.AwaitSameState(within(t, bound))
		testkit.Must(t, err)
		percent, err := strconv.Atoi(cmp.Or(os.Getenv("HOLT_BACKUP_CPU_PERCENT"), "0"))
		testkit.Must(t, err)
		for _, s := range c.Servers() {
			testkit.Must(t, localcluster.LimitCPU(c.Local, s.Name, percent))
		}
		measured(t, programs.Holt, "snapshot", "restore", file, "--keyring", keys, "--yes", "--kubeconfig", c.Local.Kubeconfig())
		after, err := c.AwaitSameState(within(t, 10*bound))
		testkit.Must(t, err)
		logServerMemory(t, c, fmt.Sprintf("after the restore and %d elections", after.Term-before.Term))
		checkSecrets(t, c, megabytes)
	})
	if os.Getenv("HOLT_BACKUP_MB") != "" { // TestBackupInS3AndDrill drills a small backup
		measured(t, programs.Holt, "snapshot", "drill", file, "--keyring", keys, "--servers", "1")
	}
}

var secretsResource = corev1.SchemeGroupVersion.WithResource("secrets")

// randomSecret returns the same megabyte for the same i.
func randomSecret(i int) *corev1.Secret {
	name := fmt.Sprint("random-", i)
	data := make([]byte, 1_000_000)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(name))).Read(data) // never fails
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Data: map[string][]byte{"a": data}}
}

func checkSecrets(t *testing.T, c *harness.Cluster, n int) {
	t.Helper()
	for i := range n {
		want := randomSecret(i)
		got := corev1.Secret{}
		testkit.Must(t, harness.Await(within(t, bound), "reading "+want.Name, func(ctx context.Context) error {
			return c.API.Get(ctx, secretsResource, want.Namespace, want.Name, &got)
		}))
		if string(got.Data["a"]) != string(want.Data["a"]) {
			t.Fatalf("%s has other data", want.Name)
		}
	}
}

// measured runs a command that must succeed, logs its time and peak memory, and returns its standard output.
func measured(t *testing.T, holt string, args ...string) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), holt, args...)
	began := time.Now()
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("holt %v: %v\n%s%s", args, err, out, &stderr)
	}
	t.Logf("holt %s %s: %.1f s, peak %d MiB", args[0], args[1], time.Since(began).Seconds(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10)
	return out
}

// logServerMemory logs each server's peak since its start. The peak includes the mapped pages of the Raft log.
func logServerMemory(t *testing.T, c *harness.Cluster, when string) {
	t.Helper()
	hosts, err := c.Local.Hosts(t.Context())
	testkit.Must(t, err)
	for _, h := range hosts[:len(c.Servers())] {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", h.PID))
		testkit.Must(t, err)
		mebibytes := func(field string) int {
			n, err := strconv.Atoi(string(regexp.MustCompile(field + `:\s*(\d+)`).FindSubmatch(status)[1]))
			testkit.Must(t, err)
			return n >> 10
		}
		t.Logf("%s, %s: peak %d MiB, %d MiB without files now", h.Name, when, mebibytes("VmHWM"), mebibytes("RssAnon"))
	}
}
