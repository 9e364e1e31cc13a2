package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

const upgradeNamespace = "upgrade"

// newestRelease is the only release from which a rolling upgrade starts.
const newestRelease = "v0.4.0"

// olderReleases can only be replaced in a stopped cluster.
var olderReleases = []string{"v0.1.0", "v0.2.0", "v0.3.0"}

// eachRelease runs test for all releases, as subtests beside other tests.
func eachRelease(t *testing.T, l length, test func(t *testing.T, release string)) {
	for _, release := range slices.Concat(olderReleases, []string{newestRelease}) {
		t.Run(release, func(t *testing.T) {
			sideBySide(t, l)
			test(t, release)
		})
	}
}

// upgrade is a cluster whose binaries a test replaces.
type upgrade struct {
	t       *testing.T
	cluster *harness.Cluster

	mu    sync.Mutex
	acked []string // guarded by mu
}

// releasedBinary returns the absolute path of a release's binary.
func releasedBinary(t *testing.T, release string) string {
	t.Helper()
	file, err := filepath.Abs("../bin/holt-" + release)
	testkit.Must(t, err)
	if _, err := os.Stat(file); err != nil {
		t.Fatalf("this test needs release %[1]s; build it with make bin/holt-%[1]s: %[2]v", release, err)
	}
	return file
}

// run runs a command of the release or of this build against the cluster. The command must succeed.
func (u *upgrade) run(program string, args ...string) {
	u.t.Helper()
	cmd := exec.CommandContext(within(u.t, 2*bound), program, append(args, "--kubeconfig", u.cluster.Local.Kubeconfig())...)
	if out, err := cmd.CombinedOutput(); err != nil {
		u.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

func (u *upgrade) await(what string, probe func(context.Context) error) {
	u.t.Helper()
	testkit.Must(u.t, harness.Await(within(u.t, bound), what, probe))
}

// startWriting creates ConfigMaps until stop is called. A failed write fails the test. Unlike harness.Writer it gives a
// write time to wait for an election, and leaves processor time to the cluster.
func (u *upgrade) startWriting() (stop func() (acked []string)) {
	writing, cancel := context.WithCancel(u.t.Context())
	var wg sync.WaitGroup
	u.t.Cleanup(wg.Wait)
	for writer := range 3 {
		wg.Go(func() {
			for i := 0; writing.Err() == nil; i++ {
				if err := u.write(fmt.Sprintf("written-%d-%d", writer, i)); err != nil {
					u.t.Errorf("a write failed: %v", err)
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return func() []string {
		cancel()
		wg.Wait()
		return u.acked
	}
}

func (u *upgrade) write(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), bound)
	defer cancel()
	err := u.cluster.API.Create(ctx, harness.ConfigMaps, &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: upgradeNamespace, Name: name}, Data: map[string]string{"written": name}})
	if err == nil {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.acked = append(u.acked, name)
	}
	return err
}

// makeLeader asks the server via to make leader the leader.
func (u *upgrade) makeLeader(via, leader string) {
	u.t.Helper()
	u.await(leader+" leads", func(ctx context.Context) error {
		var done struct{ Leader string }
		err := u.cluster.At(via).Do(ctx, client.Request{Method: http.MethodPost, Path: "/holt/v1/members/transfer",
			Body: map[string]string{"to": leader}}, &done)
		if err == nil && done.Leader != leader {
			err = fmt.Errorf("%q leads", done.Leader)
		}
		return err
	})
}
