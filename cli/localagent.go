//go:build linux

package cli

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server"
)

const (
	// reservedBesideServer is the default of --system-reserved for the agent on a server's machine.
	reservedBesideServer = "cpu=250m,memory=512Mi"
	agentRestartDelay    = 2 * time.Second
	agentTokenTTL        = 10 * time.Minute
	// ownServerTimeout is long, because a slow machine is busy while it boots, and there is no other server to ask.
	ownServerTimeout = 20 * time.Second
	// agentStartTimeout is how long a ready server waits for its agent before it reports ready anyway. Otherwise
	// systemd would restart a healthy server because of a broken agent.
	agentStartTimeout = 2 * time.Minute
	// agentStopTimeout is how long the agent may take to exit, on top of its pods' grace period, before it is killed.
	agentStopTimeout = 30 * time.Second
	// identityDir is the subdirectory of a server's or an agent's data directory that holds its certificate.
	identityDir = "tls"
)

// localAgent is the agent of holt server --agent. It is a child process, so that its crashes, garbage collection and
// restarts do not disturb Raft.
type localAgent struct {
	server      server.Config
	serverURL   string
	serverReady chan struct{}
	args        []string
	dataDir     string
	podGrace    time.Duration
	// remoteUpgrade is the value of that flag in the agent's configuration file.
	remoteUpgrade bool
	ready         atomic.Bool // whether the current child process has reported that it is ready
	// token is reused until it is half expired, so that an agent in a crash loop does not leave a Secret behind each time.
	token        string
	tokenCreated time.Time
}

// newLocalAgent prepares the agent's command line. Settings that its configuration file omits are taken from the server.
func newLocalAgent(c server.Config, configFile, logLevel string) (*localAgent, error) {
	a := &localAgent{
		server:      c,
		serverURL:   "https://" + netip.AddrPortFrom(c.Bind, c.Port).String(),
		serverReady: make(chan struct{}),
		args:        []string{"agent", "--token-file=/dev/stdin", "--token="},
	}
	cmd := newAgent()
	if configFile != "" {
		if err := fromFile(cmd, configFile); err != nil {
			return nil, fmt.Errorf("--agent-config: %w", err)
		}
		a.args = append(a.args, "--config="+configFile)
	}

	defaults := []struct{ flag, value string }{
		{"name", c.Name},
		{"node-ip", c.Bind.String()},
		{"join", a.serverURL},
		{"log-level", logLevel},
		{"gossip-port", strconv.Itoa(int(c.GossipPort))},
		{"system-reserved", reservedBesideServer},
	}
	if c.ExternalIP.IsValid() {
		defaults = append(defaults, struct{ flag, value string }{"node-external-ip", c.ExternalIP.String()})
	}
	for _, setting := range defaults {
		if !cmd.Flags().Changed(setting.flag) {
			a.args = append(a.args, "--"+setting.flag+"="+setting.value)
		}
	}

	a.dataDir = cmd.Flag("data-dir").Value.String()
	a.remoteUpgrade = cmd.Flag("remote-upgrade").Value.String() == "true"
	var err error
	a.podGrace, err = cmd.Flags().GetDuration("shutdown-grace-period")
	return a, err
}

// runWithServer runs the server and the agent until ctx is done or the server fails. The agent stops first, because it
// needs the API to stop its pods when the machine shuts down. The server's Ready callback is called when both are ready,
// or when the agent is still not ready after agentStartTimeout.
func (a *localAgent) runWithServer(ctx context.Context) error {
	notify, err := fdstore.NewRelay()
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer notify.Close()

	// The server ignores ctx, and stops only when the agent has exited for good.
	serverCtx, stopServer := context.WithCancel(context.WithoutCancel(ctx))
	ctx, stopAgent := context.WithCancel(ctx)
	defer stopAgent()
	wg.Go(func() {
		defer stopServer()
		// supervise logs each failure of the agent and restarts it.
		a.supervise(ctx, notify)
	})

	agentReady, markReady := context.WithCancel(ctx)
	defer markReady()
	wg.Go(func() {
		// If Run cannot read from its socket, it stops silently, and the wait below lasts until agentStartTimeout.
		notify.Run(func() {
			a.ready.Store(true)
			markReady()
		})
	})
	wg.Go(func() {
		// awaitServer fails only when ctx is done, and then there is no readiness to report.
		if a.awaitServer(ctx) != nil {
			return
		}
		select {
		case <-agentReady.Done():
		case <-time.After(agentStartTimeout):
		}
		a.server.Ready()
	})

	c := a.server
	c.Ready = func() { close(a.serverReady) }
	return server.Run(serverCtx, c)
}

func (a *localAgent) awaitServer(ctx context.Context) error {
	select {
	case <-a.serverReady:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// supervise runs the agent and restarts it whenever it exits, until ctx is done.
func (a *localAgent) supervise(ctx context.Context, notify *fdstore.Relay) {
	runtime.LockOSThread() // the kernel sends Pdeathsig when the thread that started the child exits
	defer runtime.UnlockOSThread()
	for {
		err := a.runOnce(ctx, notify)
		if ctx.Err() == nil {
			a.server.Log.Error("the agent exited; restarting it", "error", err)
		}
		select {
		case <-time.After(agentRestartDelay):
		case <-ctx.Done():
			return
		}
	}
}

func (a *localAgent) runOnce(ctx context.Context, notify *fdstore.Relay) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the holt binary: %w", err)
	}
	if err := a.ensureToken(ctx); err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, self, a.args...)
	cmd.Stdin = strings.NewReader(a.token)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), a.server.Upgrades.ChildEnv())
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = a.podGrace + agentStopTimeout
	if err := notify.Start(cmd); err != nil {
		return err
	}
	defer a.ready.Store(false)
	return cmd.Wait()
}

// needsToken reports whether the agent lacks a valid certificate from a CA that its server trusts. A certificate that
// cannot be read or checked counts as invalid.
func (a *localAgent) needsToken() bool {
	agentID, err := pki.LoadIdentity(filepath.Join(a.dataDir, identityDir))
	if err != nil {
		return true
	}
	serverID, err := pki.LoadIdentity(filepath.Join(a.server.DataDir, identityDir))
	if err != nil {
		return true
	}
	cert, err := pki.ParseCertificate(agentID.CertPEM)
	if err != nil {
		return true
	}
	return time.Now().After(cert.NotAfter) || !serverID.Trust().Trusts(cert)
}

// ensureToken creates a join token if the agent needs one. Otherwise the agent starts without waiting for the server,
// which may have no quorum.
func (a *localAgent) ensureToken(ctx context.Context) error {
	// needsToken returns true if it cannot read a certificate.
	if !a.needsToken() {
		return nil
	}
	if err := a.awaitServer(ctx); err != nil {
		return err
	}
	if time.Since(a.tokenCreated) < agentTokenTTL/2 {
		return nil
	}

	id, err := pki.LoadIdentity(filepath.Join(a.server.DataDir, identityDir))
	if err != nil {
		return err
	}
	tlsConfig, err := id.ClientTLS()
	if err != nil {
		return err
	}
	c, err := client.NewWithTimeout([]string{a.serverURL}, tlsConfig, "holt/"+version, ownServerTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	token, err := createToken(ctx, c, pki.RoleAgent, agentTokenTTL)
	if err != nil {
		return fmt.Errorf("create a join token for the agent: %w", err)
	}
	a.token = token.String()
	a.tokenCreated = time.Now()
	return nil
}
