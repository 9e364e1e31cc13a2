package backup

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

// startShim stands in for a pod's shim, and runs commands on the host. If one is killed by a signal, the shim seems to crash.
func (f *fixture) startShim() {
	f.pods.shimDir = f.t.TempDir()
	var listener *net.UnixListener
	testkit.Must(f.t, protocol.SocketAddress(f.pods.shimDir, func(address *net.UnixAddr) (err error) {
		listener, err = net.ListenUnix("unix", address)
		return err
	}))
	listener.SetUnlinkOnClose(false)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { serveExec(conn) })
		}
	})
	// This hangs if a job has left its command running.
	f.t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
}

func serveExec(conn net.Conn) {
	defer conn.Close()
	var request protocol.Request
	if protocol.NewReader(conn).Read(&request) != nil || protocol.Write(conn, protocol.Response{}) != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, conn)
	}()
	var mu sync.Mutex
	cmd := exec.CommandContext(ctx, request.Exec.Args[0], request.Exec.Args[1:]...)
	cmd.Stdout = frameWriter{conn, protocol.FrameStdout, &mu}
	cmd.Stderr = frameWriter{conn, protocol.FrameStderr, &mu}
	_ = cmd.Run() // the exit code says everything
	if code := cmd.ProcessState.ExitCode(); code >= 0 {
		result, _ := json.Marshal(protocol.ExecResult{ExitCode: code})
		_ = protocol.WriteFrame(conn, protocol.FrameExit, result)
	}
}

type frameWriter struct {
	conn net.Conn
	kind protocol.FrameKind
	mu   *sync.Mutex
}

func (w frameWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for part := range slices.Chunk(p, protocol.MaxFrame) {
		if err := protocol.WriteFrame(w.conn, w.kind, part); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// setCommand gives the claim "data" a pod with a backup command.
func (f *fixture) setCommand(command string) {
	f.pods.all = []*corev1.Pod{newPod("db", map[string]string{volumebackup.CommandAnnotation: command}, "data")}
}

func TestTheOutputOfACommandReplacesTheFiles(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.startShim()
	f.write("data/file", []byte("text"))
	_, err := f.shadows.copyOf("data").Update(t.Context(), f.path("data"))
	testkit.Must(t, err)
	f.pods.all = []*corev1.Pod{newPod("db", map[string]string{
		volumebackup.CommandAnnotation:        "echo warning >&2; seq 100000 | sed s/.*/row/",
		volumebackup.CommandVolumesAnnotation: "vol-data, vol-log",
	}, "data", "log")}
	f.pods.checkErr = io.EOF // a dump needs no pause

	saved := f.mustBackUp("data", "log")
	output := strings.Repeat("row\n", 100000)
	want := volumebackup.Saved{Volume: "log", StoredWith: "data", Snapshot: saved[0].Snapshot, Files: 1, Bytes: int64(len(output)), Dump: true}
	if len(saved) != 2 || saved[1] != want {
		t.Fatalf("got %+v, want the second to be %+v", saved, want)
	}
	if got := f.readSnapshot(saved[0], "/"+volumebackup.DumpName); got != output {
		t.Errorf("the dump has %d bytes, and begins with %.20q", len(got), got)
	}
	if f.captured || f.shadows.hasCopy("data") {
		t.Errorf("the backup is dated from its end: %t; the old shadow copy is still there: %t", f.captured, f.shadows.hasCopy("data"))
	}
}

func TestABadCommandFailsTheJob(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.startShim()
	for _, c := range []struct {
		command string
		cause   volumebackup.Cause
		want    string
	}{
		{"echo starting up >&2; exit 2", "", "failed with exit code 2"},
		{"yes | head -c 1000000; exit 1", volumebackup.CauseCostly, "failed with exit code 1"},
		{"no_such_dump | gzip", volumebackup.CauseCostly, "failed with exit code 127"},
		{`["sh", "-c", "(exit $1) | gzip", "name", "3"]`, volumebackup.CauseCostly, "failed with exit code 3"},
		{"true", volumebackup.CauseCostly, "printed nothing"},
		{"echo half; kill -9 $$", "", "was interrupted"},
		{"[pg_dump]", volumebackup.CauseUnprotected, "not a valid JSON array"},
	} {
		f.setCommand(c.command)
		wantFailure(t, f.tryBackUp("data"), c.cause, "pod db", c.want)
	}
}

func TestTheErrorOutputOfACommandIsNotInTheMessage(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.startShim()
	for _, command := range []string{"echo hunter2 >&2; exit 2", "echo hunter2 >&2"} {
		f.setCommand(command)
		failure := f.tryBackUp("data")
		if failure == nil || strings.Contains(failure.Message, "hunter2") || failure.Output != "hunter2\n" || !failure.OutputIsSeparate {
			t.Errorf("%s: got %#v", command, failure)
		}
	}
}

func TestACommandIsKilledWhenResticFails(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.startShim()
	f.repository.reject(func(*http.Request) bool { return true })
	for _, command := range []string{`["sleep", "600"]`, `["yes"]`} {
		f.setCommand(command)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, failure := f.send(ctx, volumebackup.BackupPath, f.backupJob("data"))
		if ctx.Err() != nil {
			t.Errorf("%s: the job has waited for the command", command)
		}
		cancel()
		wantFailure(t, failure, "", "cannot reach the leader")
	}
}

func TestTheAnnotationsOfACommand(t *testing.T) {
	for _, c := range []struct {
		command, container, volumes string
		claims                      []string
		// want is the container, the arguments and the covered claims, or a part of the error.
		want string
	}{
		{command: " pg_dumpall -c\n", claims: []string{"a"}, want: "main|sh,-c,pg_dumpall -c|a"},
		{command: `["dump", "a b"]`, claims: []string{"a"}, want: "main|dump,a b|a"},
		{command: "[ -d /db ] && dump", claims: []string{"a"}, want: "main|sh,-c,[ -d /db ] && dump|a"},
		{command: "dump", container: "sidecar", claims: []string{"a"}, want: "sidecar|sh,-c,dump|a"},
		{command: "dump", volumes: "vol-c, vol-a", claims: []string{"a", "b", "c"}, want: "main|sh,-c,dump|c,a"},
		{command: " ", want: "is empty"},
		{command: "[]", want: "is empty"},
		{command: "[null]", want: "is empty"},
		{command: `["dump", 1]`, want: "not a valid JSON array"},
		{command: "dump", container: "other", want: `names the container "other"`},
		{command: "dump", claims: []string{"a", "b"}, want: "several PVCs"},
		{command: "dump", volumes: "a", claims: []string{"a"}, want: `names "a", which is not one of the pod's volumes`},
	} {
		pod := newPod("db", map[string]string{volumebackup.CommandAnnotation: c.command, volumebackup.ContainerAnnotation: c.container}, c.claims...)
		pod.Spec.InitContainers = []corev1.Container{{Name: "sidecar"}}
		if c.volumes != "" {
			pod.Annotations[volumebackup.CommandVolumesAnnotation] = c.volumes
		}
		d, claims, err := dumpOf(pod)
		got := d.container + "|" + strings.Join(d.args, ",") + "|" + strings.Join(claims, ",")
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %q and %v", c, got, err)
		}
	}
}

func TestTheVolumeOfAPodThatIsBeingDeletedIsSavedAsFiles(t *testing.T) {
	pod := newPod("db", map[string]string{volumebackup.CommandAnnotation: "pg_dumpall"}, "a")
	s := &Service{Config: Config{Pods: &fakePods{all: []*corev1.Pod{pod}}}}
	sources := []volumebackup.Source{{Volume: volumebackup.Volume{Claim: "a"}}}
	if dumps, files, err := s.planDumps(t.Context(), sources); len(dumps) != 1 || len(files) != 0 || err != nil {
		t.Errorf("a running pod: %d dumps and %d volumes as files: %v", len(dumps), len(files), err)
	}
	pod.DeletionTimestamp = &pod.CreationTimestamp
	if dumps, files, err := s.planDumps(t.Context(), sources); len(dumps) != 0 || len(files) != 1 || err != nil {
		t.Errorf("a terminating pod: %d dumps and %d volumes as files: %v", len(dumps), len(files), err)
	}
}

// FuzzAnnotations checks that each volume of a job is saved exactly once, whatever its pod's annotations say.
func FuzzAnnotations(f *testing.F) {
	f.Add("pg_dumpall", "main", "vol-a", "20s")
	f.Add(`["dump", null]`, "", "vol-b,vol-a,vol-b", "1h")
	f.Add("[", "other", ",", "-1ns")
	f.Fuzz(func(t *testing.T, command, container, volumes, limit string) {
		annotations := map[string]string{volumebackup.CommandAnnotation: command, volumebackup.ContainerAnnotation: container,
			volumebackup.CommandVolumesAnnotation: volumes, volumebackup.MaxPauseAnnotation: limit}
		all := []*corev1.Pod{newPod("one", annotations, "a", "b"), newPod("two", annotations, "a", "b")}
		if got, err := pauseLimitOf(all[0], time.Second); err == nil && (got <= 0 || got > volumebackup.PauseLimit) {
			t.Errorf("the limit of the pause is %s", got)
		}
		s := &Service{Config: Config{Pods: &fakePods{all: all}}}
		sources := []volumebackup.Source{{Volume: volumebackup.Volume{Claim: "a"}}, {Volume: volumebackup.Volume{Claim: "b"}}}
		dumps, saved, err := s.planDumps(t.Context(), sources)
		if err != nil {
			return
		}
		for _, d := range dumps {
			if len(d.args) == 0 || d.args[0] == "" || d.container != "main" {
				t.Errorf("got the command %q in the container %q", d.args, d.container)
			}
			saved = append(saved, d.sources...)
		}
		if len(saved) != 2 || saved[0] == saved[1] {
			t.Errorf("the job would save %+v", saved)
		}
	})
}
