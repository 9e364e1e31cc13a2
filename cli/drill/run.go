package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup"
)

const (
	// ChildCommand is the subcommand of holt snapshot that calls Child.
	ChildCommand = "drill-child"
	// inheritedFile is the backup, as the child sees it.
	inheritedFile = "/proc/self/fd/3"
	// privateDir is covered by the child's tmpfs.
	privateDir = "/tmp"
	timeLimit  = time.Hour
)

// input goes to the child through a pipe, because it has the keys.
type input struct {
	Ring    encryption.Ring `json:",omitzero"`
	Servers int
}

// output is one message from the child. The last has the report.
type output struct {
	Step        string
	Done, Total int64
	Report      *Report
}

// Run drills the backup at path.
func Run(ctx context.Context, path string, ring encryption.Ring, servers int, progress backup.Progress) (*Report, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("the backup for a drill must be a regular file")
	}
	found, err := backup.Inspect(progress.File("checking", f), ring)
	if err != nil {
		return nil, err
	}
	if !found.Opened {
		return nil, errors.New("the backup is encrypted: pass the output of holt keys export with --keyring")
	}
	in, err := json.Marshal(input{ring, servers})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	child := exec.CommandContext(ctx, "/proc/self/exe", "snapshot", ChildCommand)
	child.Stdin = bytes.NewReader(in)
	child.ExtraFiles = []*os.File{f}
	child.Env = []string{}
	child.SysProcAttr = namespaces()
	runtime.LockOSThread() // Pdeathsig fires when the starting thread ends
	defer runtime.UnlockOSThread()
	var stderr bytes.Buffer
	child.Stderr = &stderr
	// An ExitError means that the child ran and failed. Any other error is taken to mean that it could not start.
	report, err := follow(child, progress)
	_, started := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("the drill was stopped: %w", context.Cause(ctx))
	case started && stderr.Len() > 0:
		return nil, errors.New(strings.TrimPrefix(strings.TrimSpace(stderr.String()), "holt: "))
	case started:
		return nil, fmt.Errorf("the drill exited early (%w): if the machine is low on memory, use --servers 1", err)
	case err != nil:
		return nil, fmt.Errorf("the drill cannot create its Linux namespaces (%w): run it as root", err)
	case report == nil:
		return nil, errors.New("the drill exited without a report")
	}
	return report, nil
}

// follow runs the child, passes its progress on, and returns its report.
// Output that cannot be decoded yields no report.
func follow(child *exec.Cmd, progress backup.Progress) (*Report, error) {
	stdout, err := child.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := child.Start(); err != nil {
		return nil, err
	}
	var last output
	messages := json.NewDecoder(stdout)
	for {
		if err := messages.Decode(&last); err != nil || last.Report != nil {
			break // if the child failed, Wait reports it
		}
		progress(last.Step, last.Done, last.Total)
	}
	return last.Report, child.Wait()
}

func namespaces() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID, Pdeathsig: unix.SIGKILL}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return attr
}

// Child carries out the drill inside its namespaces. The servers stop when the process exits.
func Child(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	var in input
	// Run only in the fresh namespaces of a drill. Any failure here is taken to mean that the command was started by hand.
	links, err := net.Interfaces()
	connected := slices.ContainsFunc(links, func(l net.Interface) bool { return l.Flags&net.FlagUp != 0 })
	if err != nil || connected || os.Getpid() != 1 || json.NewDecoder(stdin).Decode(&in) != nil {
		return errors.New("this command is internal: run holt snapshot drill FILE instead")
	}
	// With private mounts, the drill would keep the volumes of pods busy after the node has unmounted them.
	err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
	if err == nil {
		err = unix.Mount("holt-drill", privateDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0700")
	}
	if err != nil {
		return fmt.Errorf("the drill cannot mount its directory (%w): run it as root", err)
	}
	// If memory runs out, the kernel should kill the drill rather than production. The drill works without this too.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	var writing sync.Mutex
	send := func(o output) error {
		writing.Lock()
		defer writing.Unlock()
		return json.NewEncoder(stdout).Encode(o)
	}
	progress := func(step string, done, total int64) { _ = send(output{Step: step, Done: done, Total: total}) } // the report's error counts
	header, objects, err := readBackup(inheritedFile, in.Ring, progress)
	if err != nil {
		return err
	}
	debug.FreeOSMemory() // the decoded backup is as large as a server's state
	clients, err := startServers(ctx, header, in.Servers)
	if err != nil {
		return err
	}
	began := time.Now()
	restorer := backup.NewClient(clients[0])
	restorer.Progress = progress
	restorer.Options.NoBackup = true
	answer, err := restorer.Restore(ctx, inheritedFile, in.Ring)
	if err != nil {
		return fmt.Errorf("the restore failed: %w", err)
	}
	leftOut := newLeftOut(answer)
	report := &Report{Backup: header, Servers: in.Servers, RestoreSeconds: time.Since(began).Seconds(), Read: map[string]int{}}
	var done, total int64
	for _, o := range objects {
		total += o.Size
	}
	for i, o := range objects {
		// A failure is added to report.Problems, and the other objects are still checked.
		report.verify(ctx, clients[i%len(clients)], o, leftOut)
		done += o.Size
		progress("reading back", done, total)
	}
	return send(output{Report: report})
}
