package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/restic/program"
)

// The path of a socket is limited to 108 bytes, so both sides reach it through a descriptor of its directory.
const (
	socketName    = "socket"
	repositoryURL = "rest:http+unix:///proc/self/fd/3/" + socketName + ":/"
)

// Runner runs restic.
type Runner struct {
	// ProgramDir is where the restic of a release is unpacked. If it is empty, the user's cache directory is used.
	ProgramDir string
	// TempDir gets a subdirectory for each run.
	TempDir string
	// StallTimeout is how long restic may make no progress before it is killed. Zero means five minutes.
	StallTimeout time.Duration
}

// Credentials open a repository.
type Credentials struct {
	Password string
	// Key is the name of the key file for the password. It may be empty, and restic then tries each file.
	Key string
}

// Command is one run of restic.
type Command struct {
	Args       []string
	Repository http.Handler
	Credentials
	// Dir is the working directory. CacheDir keeps restic's cache between runs. Both may be empty.
	Dir, CacheDir string
	Stdin         io.Reader
	// Stdout gets the output. If it is nil, the output is parsed as restic's JSON messages instead.
	Stdout io.Writer
	// Progress gets the bytes that a backup or a restore has processed. It may be nil.
	Progress func(done int64)
}

// Check fails unless a usable restic is available.
func (r Runner) Check(ctx context.Context) error {
	_, err := program.Find(ctx, r.ProgramDir)
	return err
}

// Clean removes the temporary files that a crash has left. No restic may be running.
func (r Runner) Clean() error { return os.RemoveAll(r.TempDir) }

// IsID reports whether text is the full ID of a snapshot, or the name of another one of restic's files.
func IsID(text string) bool { return len(text) == 64 && strings.Trim(text, "0123456789abcdef") == "" }

// Run waits until restic has exited, and Stdout has taken all of its output. If restic itself has failed, the error is an
// *ExitError, and the Summary is still valid.
func (r Runner) Run(ctx context.Context, c Command) (Summary, error) {
	path, err := program.Find(ctx, r.ProgramDir)
	if err != nil {
		return Summary{}, err
	}
	temp, err := r.makeTempDir()
	if err != nil {
		return Summary{}, fmt.Errorf("create restic's temporary directory: %w", err)
	}
	defer os.RemoveAll(temp.Name())
	defer temp.Close()
	watchdog := &watchdog{stdin: c.Stdin}
	stop, err := serve(ctx, temp, watchdog.watchRequests(c.Repository))
	if err != nil {
		return Summary{}, err
	}
	defer stop()

	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { cancel(watchdog.wait(ctx, r.StallTimeout)) })

	out := &output{progress: c.Progress, advanced: func() { watchdog.steps.Add(1) }}
	cmd := exec.CommandContext(ctx, path, append([]string{"--json"}, c.Args...)...)
	cmd.Env = c.environment(temp.Name())
	cmd.Dir = c.Dir
	cmd.ExtraFiles = []*os.File{temp}
	cmd.Stdin = c.Stdin
	cmd.Stdout = watchedWriter{to: c.Stdout, watchdog: watchdog}
	if c.Stdout == nil {
		cmd.Stdout = &lineWriter{handle: out.handleStdout}
	}
	cmd.Stderr = &lineWriter{handle: out.handleStderr}
	err = runProcess(cmd, func(pid int) { watchdog.pid.Store(int64(pid)) })
	if err != nil && ctx.Err() != nil {
		return Summary{}, context.Cause(ctx)
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return out.summary, out.exitError(c.Args[0], exit)
	}
	if err != nil {
		return Summary{}, fmt.Errorf("run restic: %w", err)
	}
	return out.summary, nil
}

func (r Runner) makeTempDir() (*os.File, error) {
	parent, err := filepath.Abs(r.TempDir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "restic-")
	if err != nil {
		return nil, err
	}
	return os.Open(dir)
}

func (c Command) environment(temp string) []string {
	cache := c.CacheDir
	if cache == "" {
		cache = filepath.Join(temp, "cache")
	}
	return []string{
		"RESTIC_REPOSITORY=" + repositoryURL,
		"RESTIC_PASSWORD=" + c.Password,
		"RESTIC_KEY_HINT=" + c.Key,
		"RESTIC_CACHE_DIR=" + cache,
		"RESTIC_PROGRESS_FPS=2",
		"TMPDIR=" + temp,
	}
}

// serve offers the repository on a socket in dir until stop is called.
func serve(ctx context.Context, dir *os.File, repository http.Handler) (stop func(), err error) {
	listener, err := net.Listen("unix", "/proc/self/fd/"+strconv.Itoa(int(dir.Fd()))+"/"+socketName)
	if err != nil {
		return nil, fmt.Errorf("create restic's socket in %s: %w", dir.Name(), err)
	}
	ctx, cancel := context.WithCancel(ctx)
	server := &http.Server{Handler: repository, BaseContext: func(net.Listener) context.Context { return ctx }}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener) // if this fails early, restic reports that it cannot connect
	}()
	return func() {
		cancel()
		// Wait for the handlers, so that nothing changes the repository after Run has returned. They all stop with ctx.
		_ = server.Shutdown(context.WithoutCancel(ctx))
		<-done
	}, nil
}
