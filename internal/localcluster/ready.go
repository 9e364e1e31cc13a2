package localcluster

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"
)

// watch waits for started hosts to become ready, and reports its progress.
type watch struct {
	hosts  []*host
	report func(line string)
}

// pending describes what a watch is still waiting for.
type pending struct {
	// host is the host to blame if time runs out.
	host *host
	// goal completes the progress line "Waiting for ...".
	goal string
	// reason explains why the goal has not been reached. It is shown only if the wait fails, because missing files and
	// refused connections are normal while a host starts.
	reason string
}

// notStarted describes a server that is not serving requests yet.
func notStarted(server *host, reason string) *pending {
	return &pending{host: server, goal: server.Name + " to start", reason: reason}
}

// awaitReady waits until every server is serving, one of them is the leader, and every agent's Node is Ready.
func (w *watch) awaitReady(ctx context.Context, cluster API) error {
	return w.await(ctx, func() (*pending, error) {
		if waiting := w.checkServers(ctx, cluster); waiting != nil {
			return waiting, nil
		}
		return w.checkNodes(ctx, cluster), nil
	})
}

// checkServers returns nil once every server is serving and exactly one is the leader.
func (w *watch) checkServers(ctx context.Context, cluster API) *pending {
	leaders := 0
	for _, h := range w.hosts {
		if h.Role != RoleServer {
			continue
		}
		isLeader, reason := probeServer(ctx, cluster, h.Address)
		if reason != "" {
			return notStarted(h, reason)
		}
		if isLeader {
			leaders++
		}
	}
	if leaders != 1 {
		reason := fmt.Sprintf("%d servers report being the leader", leaders)
		return &pending{host: w.hosts[0], goal: "the servers to elect a leader", reason: reason}
	}
	return nil
}

// checkNodes returns nil once every agent's Node is Ready.
// A failure to list the nodes counts as pending, so the caller tries again.
func (w *watch) checkNodes(ctx context.Context, cluster API) *pending {
	ready, err := cluster.ReadyNodes(ctx)
	if err != nil {
		return &pending{host: w.hosts[0], goal: "the API to list the nodes", reason: "cannot list the nodes: " + err.Error()}
	}
	for _, h := range w.hosts {
		if !h.runsAgent() {
			continue
		}
		isReady, registered := ready[h.Name]
		if !registered {
			return &pending{host: h, goal: h.Name + " to register its Node", reason: "it has not registered its Node"}
		}
		if !isReady {
			return &pending{host: h, goal: h.Name + " to become Ready", reason: "its Node is not Ready"}
		}
	}
	return nil
}

// probeServer reports whether a server is the leader, or why it is not serving. It has a short timeout of its own, so that
// one hanging request cannot use up the whole wait.
func probeServer(ctx context.Context, cluster API, server netip.Addr) (isLeader bool, reason string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	isLeader, err := cluster.Status(ctx, server)
	if err != nil {
		return false, "it is not serving requests: " + err.Error()
	}
	return isLeader, ""
}

// await calls check until nothing is pending, and reports each goal once. It fails immediately if a host's process exits.
// If ctx is done first, it blames the host that it was last waiting for.
func (w *watch) await(ctx context.Context, check func() (*pending, error)) error {
	var last *pending
	reported := map[string]bool{}
	err := poll(ctx, func() (bool, error) {
		for _, h := range w.hosts {
			if err := h.exitError(); err != nil {
				return false, err
			}
		}
		waiting, err := check()
		if err != nil {
			return false, err
		}
		if waiting == nil {
			return true, nil
		}
		if ctx.Err() != nil {
			// The check may have failed only because time ran out, so the previous reason is more useful.
			return false, nil
		}
		last = waiting
		if !reported[waiting.goal] {
			reported[waiting.goal] = true
			w.report("Waiting for " + waiting.goal)
		}
		return false, nil
	})
	if err != nil && ctx.Err() != nil && last != nil {
		// blame attaches the last lines of the host's log, or nothing if the log cannot be read.
		return last.host.blame(fmt.Errorf("gave up waiting (%w): %s", err, last.reason))
	}
	return err
}

// StartError says which host kept a cluster from becoming ready, and why.
type StartError struct {
	Host string
	Err  error
	// LogFile is the path of the host's log. Unless Options.Keep is set, Up has removed the file by the time it returns.
	LogFile string
	// LogTail holds the last lines of that log.
	LogTail string
}

func (e *StartError) Error() string {
	if e.LogTail == "" {
		return fmt.Sprintf("%s: %v\nIts log (%s) is empty.", e.Host, e.Err, e.LogFile)
	}
	indented := "    " + strings.ReplaceAll(e.LogTail, "\n", "\n    ")
	return fmt.Sprintf("%s: %v\nHere is the end of its log (%s):\n%s", e.Host, e.Err, e.LogFile, indented)
}

func (e *StartError) Unwrap() error { return e.Err }

// blame attributes err to the host, and attaches the last lines of its log.
func (h *host) blame(err error) *StartError {
	return &StartError{Host: h.Name, Err: err, LogFile: h.paths.logFile, LogTail: tail(h.paths.logFile)}
}

// tail returns a file's last lines, or as much of them as fits a screen.
// It ignores errors and returns whatever it could read, because the text only adds detail to a message.
func tail(file string) string {
	const (
		maxBytes = 4096
		maxLines = 20
	)
	f, err := os.Open(file)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	from := max(0, info.Size()-maxBytes)
	buf := make([]byte, info.Size()-from)
	n, _ := f.ReadAt(buf, from)
	lines := strings.Split(strings.TrimSpace(string(buf[:n])), "\n")
	return strings.Join(lines[max(0, len(lines)-maxLines):], "\n")
}
