package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// thawTimeout is well below the limit of a pause, so a pod that is thawed only because that limit expires fails the test.
const thawTimeout = 30 * time.Second

// victim is the process that a test kills.
type victim string

const (
	agent        victim = "agent"
	leader       victim = "leader"
	nodeRestic   victim = "node-restic"
	leaderRestic victim = "leader-restic"
)

// rig is a cluster of three servers and one agent, which backs up to MinIO through a proxy.
type rig struct {
	namespace
	minio *harness.MinIO
	proxy *proxy
	node  string
	// key is the one from which the passwords of the repositories are derived.
	key      encryption.Key
	subjects []*subject
	// names counts the claims and pods, so that each has a new name.
	names int
}

func startRig(t *testing.T, programs harness.Programs, extraFlags map[string]string) *rig {
	minio, err := harness.StartMinIO(t.Context(), t.TempDir())
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, minio.Stop()) })
	r := &rig{minio: minio, proxy: startProxy(t, minio)}

	flags := minio.ServerFlags()
	flags["s3-endpoint"] = r.proxy.url
	flags["backup-max-pause"] = "1m"
	// An election that the test has not caused would interrupt its commands.
	flags["heartbeat-timeout"] = "1500ms"
	flags["election-timeout"] = "1500ms"
	// The test verifies the repositories itself.
	flags["backup-verify-interval"] = "0"
	maps.Copy(flags, extraFlags)
	image, err := debianimage.Shell(shellImage, "head rm sha256sum sleep")
	testkit.Must(t, err)
	c := startCluster(t, programs, harness.Size{Servers: 3, Agents: 1, ServerFlags: flags}, image)
	r.namespace = c.newNamespace(t, "kills")
	r.node = c.Agents()[0].Name

	exported, err := c.holt(within(t), "keys", "export")
	testkit.Must(t, err)
	var ring encryption.Ring
	testkit.Must(t, json.Unmarshal([]byte(exported), &ring))
	r.key = ring.Keys()[0]
	return r
}

func (r *rig) newName(prefix string) string {
	r.names++
	return fmt.Sprintf("%s-%d", prefix, r.names)
}

// command is a holt volume command that runs in the background.
type command struct {
	done chan struct{}
	err  error // set before done is closed
}

func (r *rig) startCommand(t *testing.T, args ...string) *command {
	ctx := within(t)
	c := &command{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		_, c.err = r.volume(ctx, args...)
		if ctx.Err() != nil {
			c.err = ctx.Err()
		}
	}()
	t.Cleanup(func() { <-c.done })
	return c
}

// succeeded waits for a command that a kill has disturbed. The command may fail, but it must not hang.
func (c *command) succeeded(t *testing.T) bool {
	t.Helper()
	<-c.done
	if errors.Is(c.err, context.DeadlineExceeded) {
		t.Fatal("the command hangs after the kill")
	}
	if c.err != nil {
		t.Log(strings.TrimSpace(c.err.Error()))
	}
	return c.err == nil
}

// awaitStep waits until the trap holds a response. The command, which may be nil, must not exit before that.
func awaitStep(t *testing.T, step *trap, c *command) {
	t.Helper()
	var exited chan struct{}
	if c != nil {
		exited = c.done
	}
	select {
	case <-step.caught:
	case <-exited:
		t.Fatalf("the command has exited before it reached the step: %v", c.err)
	case <-within(t).Done():
		t.Fatal("the step was never reached")
	}
}

// kill sends SIGKILL to the victim, and then calls release. It checks that the pods are thawed and that every restic exits
// while the victim is still down, and returns when the cluster is whole again.
func (r *rig) kill(t *testing.T, who victim, release func()) {
	t.Helper()
	host := r.node
	if who == leader || who == leaderRestic {
		var err error
		host, err = r.Leader(within(t))
		testkit.Must(t, err)
	}
	running, err := r.restics()
	testkit.Must(t, err)
	isRestic := who == nodeRestic || who == leaderRestic
	if isRestic {
		own := slices.DeleteFunc(slices.Clone(running), func(p resticProcess) bool { return p.host != host })
		// With the short interval that prunes need, the leader may be creating the repository of a restored claim as well.
		if at := slices.IndexFunc(own, resticProcess.isPrune); at >= 0 {
			own = own[at : at+1]
		}
		if len(own) != 1 {
			t.Fatalf("want one restic on %s, got %v", host, running)
		}
		testkit.Must(t, syscall.Kill(own[0].pid, syscall.SIGKILL))
	} else {
		testkit.Must(t, r.Local.KillProcess(within(t), host))
	}
	release()

	thawing, cancel := context.WithTimeout(t.Context(), thawTimeout)
	defer cancel()
	testkit.Must(t, harness.Await(thawing, "nothing is frozen", func(context.Context) error { return r.checkThawed() }))
	r.awaitExit(t, func(p resticProcess) bool { return slices.Contains(running, p) })
	if !isRestic {
		testkit.Must(t, r.Local.Start(within(t), host))
	}
	r.awaitWhole(t)
}

// awaitWhole waits until all hosts serve, and checks that every pod responds and has not restarted.
func (r *rig) awaitWhole(t *testing.T) {
	t.Helper()
	ctx := within(t)
	_, err := r.AwaitSameState(ctx)
	testkit.Must(t, err)
	for _, s := range r.subjects {
		if s.lives == "" {
			continue
		}
		testkit.Must(t, harness.AwaitCommand(ctx, "pod "+s.claim+" responds", func(ctx context.Context) error {
			_, err := r.exec(ctx, s.claim, "true")
			return err
		}))
		if now := r.lives(t, s.claim); now != s.lives {
			t.Fatalf("a pod has restarted: it was %s, and is now %s", s.lives, now)
		}
	}
	testkit.Must(t, r.AwaitNode(ctx, r.node, true))
}

type resticProcess struct {
	host, subcommand string
	pid              int
}

func (p resticProcess) isPrune() bool { return p.subcommand == "prune" }

// restics lists the restic processes in the cgroups of the cluster's hosts.
func (r *rig) restics() (found []resticProcess, err error) {
	for _, host := range append(r.Servers(), r.Agents()...) {
		groups, err := localcluster.Cgroups(r.Local, host.Name)
		if err != nil {
			return nil, err
		}
		for _, pid := range slices.Concat(slices.Collect(maps.Values(groups))...) {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it is empty if the process has exited
			args := strings.Split(string(line), "\x00")
			if len(args) > 2 && filepath.Base(args[0]) == "restic" && args[1] == "--json" {
				found = append(found, resticProcess{host: host.Name, subcommand: args[2], pid: pid})
			}
		}
	}
	return found, nil
}

// awaitExit waits until none of the selected restic processes is left.
func (r *rig) awaitExit(t *testing.T, selected func(resticProcess) bool) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t), "restic has exited", func(context.Context) error {
		running, err := r.restics()
		if slices.ContainsFunc(running, selected) {
			return fmt.Errorf("these are running: %v", running)
		}
		return err
	}))
}

func (r *rig) awaitNoRestic(t *testing.T) {
	t.Helper()
	r.awaitExit(t, func(resticProcess) bool { return true })
}

// nodeCgroups returns the directories of the agent's cgroups, which include those of its pods.
func (r *rig) nodeCgroups() ([]string, error) {
	groups, err := localcluster.Cgroups(r.Local, r.node)
	return slices.Collect(maps.Keys(groups)), err
}

func (r *rig) checkThawed() error {
	dirs, err := r.nodeCgroups()
	if at := slices.IndexFunc(dirs, isFrozen); at >= 0 {
		return fmt.Errorf("%s is frozen", dirs[at])
	}
	return err
}

// isFrozen reads the freezer of cgroup v1 or v2. A cgroup that has been removed is not frozen.
func isFrozen(dir string) bool {
	state, err := os.ReadFile(filepath.Join(dir, "freezer.state"))
	if errors.Is(err, fs.ErrNotExist) {
		state, _ = os.ReadFile(filepath.Join(dir, "cgroup.freeze"))
	}
	return slices.Contains([]string{"FREEZING", "FROZEN", "1"}, strings.TrimSpace(string(state)))
}

// restic runs stock restic directly against a repository in the bucket.
func (r *rig) restic(t *testing.T, name string, args ...string) {
	t.Helper()
	config := r.onlyObject(t, "/"+name+"/config")
	address := "s3:" + r.minio.Endpoint() + "/" + path.Join(harness.MinIOBucket, path.Dir(config))
	env := append(r.minio.Env(), "RESTIC_REPOSITORY="+address, "RESTIC_PASSWORD="+repository.Password(r.key, name))
	program := filepath.Join(filepath.Dir(r.Programs().Holt), "restic")
	_, err := run(within(t), env, program, append(args, "--no-cache")...)
	testkit.Must(t, err)
}

// objects returns the keys in the bucket that contain a text.
func (r *rig) objects(t *testing.T, text string) (keys []string) {
	t.Helper()
	bucket, err := r.minio.Bucket()
	testkit.Must(t, err)
	objects, err := bucket.List(within(t), "")
	testkit.Must(t, err)
	for _, object := range objects {
		if strings.Contains(object.Key, text) {
			keys = append(keys, object.Key)
		}
	}
	return keys
}

// repositoryRecord reads what the catalog says about a repository.
func (r *rig) repositoryRecord(t *testing.T, name string) (record catalog.Repository) {
	t.Helper()
	bucket, err := r.minio.Bucket()
	testkit.Must(t, err)
	content, _, err := bucket.Get(within(t), r.onlyObject(t, "/_catalog/repository-"+name+".json"))
	testkit.Must(t, err)
	defer content.Close()
	testkit.Must(t, json.NewDecoder(content).Decode(&record))
	return record
}

func (r *rig) onlyObject(t *testing.T, text string) string {
	t.Helper()
	keys := r.objects(t, text)
	if len(keys) != 1 {
		t.Fatalf("want one key with %s in the bucket, got %q", text, keys)
	}
	return keys[0]
}
