//go:build linux

package cli

import (
	"context"
	"errors"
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
	agentRestartPause    = 2 * time.Second
	agentTokenTTL        = 10 * time.Minute
	// ownServerWait is long, because a slow machine is busy at its start, and there is no other server to ask.
	ownServerWait = 20 * time.Second
	// agentStartWait is how long a ready server waits for its agent before it reports ready. systemd would restart a
	// healthy server that never reports.
	agentStartWait = 2 * time.Minute
	// agentStopWait is how long the agent may take to end, beyond the grace period of its pods. Then it is killed.
	agentStopWait = 30 * time.Second
	// identityDir is the folder of the certificate in the data folder of a server or an agent.
	identityDir = "tls"
)

// localAgent is the agent of holt server --agent. It is a child process, so that its crash, its garbage collection and
// its restart do not disturb Raft.
type localAgent struct {
	server      server.Config
	serverURL   string
	serverReady chan struct{}
	args        []string
	dataDir     string
	podGrace    time.Duration
	// remoteUpgrade is the flag in the agent's configuration file.
	remoteUpgrade bool
	ready         atomic.Bool // the current child has reported
	// token is reused until it is half expired, so that an agent that fails at each start does not leave a Secret each time.
	token     string
	tokenMade time.Time
}

// newLocalAgent takes from the server the settings that the agent's configuration file leaves out.
func newLocalAgent(c server.Config, configFile, logLevel string) (*localAgent, error) {
	a := &localAgent{server: c, serverURL: "https://" + netip.AddrPortFrom(c.Bind, c.Port).String(),
		serverReady: make(chan struct{}), args: []string{"agent", "--token-file=/dev/stdin", "--token="}}
	cmd := newAgent()
	if configFile != "" {
		if err := fromFile(cmd, configFile); err != nil {
			return nil, fmt.Errorf("--agent-config: %w", err)
		}
		a.args = append(a.args, "--config="+configFile)
	}
	for _, flag := range [][2]string{
		{"name", c.Name}, {"node-ip", c.Bind.String()}, {"join", a.serverURL}, {"log-level", logLevel},
		{"gossip-port", strconv.Itoa(int(c.GossipPort))}, {"system-reserved", reservedBesideServer},
	} {
		if !cmd.Flags().Changed(flag[0]) {
			a.args = append(a.args, "--"+flag[0]+"="+flag[1])
		}
	}
	a.dataDir = cmd.Flag("data-dir").Value.String()
	a.remoteUpgrade = cmd.Flag("remote-upgrade").Value.String() == "true"
	var err error
	a.podGrace, err = cmd.Flags().GetDuration("shutdown-grace-period")
	return a, err
}

// runWithServer runs server and agent until ctx ends or the server fails. The agent ends first, because it needs the API
// to end its pods when the machine goes down. The server's Ready is called when both are ready.
func (a *localAgent) runWithServer(ctx context.Context) error {
	notify, err := fdstore.NewRelay()
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer notify.Close()
	serving, stopServer := context.WithCancel(context.WithoutCancel(ctx))
	ctx, stopAgent := context.WithCancel(ctx)
	defer stopAgent()
	wg.Go(func() {
		defer stopServer()
		a.supervise(ctx, notify)
	})
	agentReady, markReady := context.WithCancel(ctx)
	defer markReady()
	wg.Go(func() {
		notify.Run(func() {
			a.ready.Store(true)
			markReady()
		})
	})
	wg.Go(func() {
		if a.awaitServer(ctx) != nil {
			return
		}
		select {
		case <-agentReady.Done():
		case <-time.After(agentStartWait):
		}
		a.server.Ready()
	})
	c := a.server
	c.Ready = func() { close(a.serverReady) }
	return server.Run(serving, c)
}

func (a *localAgent) awaitServer(ctx context.Context) error {
	select {
	case <-a.serverReady:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// supervise starts the agent again whenever it ends, until ctx ends.
func (a *localAgent) supervise(ctx context.Context, notify *fdstore.Relay) {
	runtime.LockOSThread() // the kernel sends Pdeathsig when the thread ends that started the child
	defer runtime.UnlockOSThread()
	for {
		err := a.runOnce(ctx, notify)
		if ctx.Err() == nil {
			a.server.Log.Error("the agent has ended; it is started again", "error", err)
		}
		select {
		case <-time.After(agentRestartPause):
		case <-ctx.Done():
			return
		}
	}
}

func (a *localAgent) runOnce(ctx context.Context, notify *fdstore.Relay) error {
	self, err := os.Executable()
	if err = errors.Join(err, a.ensureToken(ctx)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, a.args...)
	cmd.Stdin = strings.NewReader(a.token)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), a.server.Upgrades.ChildEnv())
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = a.podGrace + agentStopWait
	if err := notify.Start(cmd); err != nil {
		return err
	}
	defer a.ready.Store(false)
	return cmd.Wait()
}

// needsToken reports whether the agent lacks a valid certificate of a CA that its server trusts.
func (a *localAgent) needsToken() bool {
	id, idErr := pki.LoadIdentity(filepath.Join(a.dataDir, identityDir))
	server, serverErr := pki.LoadIdentity(filepath.Join(a.server.DataDir, identityDir))
	cert, certErr := pki.ParseCertificate(id.CertPEM)
	return errors.Join(idErr, serverErr, certErr) != nil || time.Now().After(cert.NotAfter) || !server.Trust().Trusts(cert)
}

// ensureToken makes a join token if the agent needs one. Otherwise the agent starts without waiting for the server, which may
// lack a majority.
func (a *localAgent) ensureToken(ctx context.Context) error {
	if !a.needsToken() {
		return nil
	}
	if err := a.awaitServer(ctx); err != nil || time.Since(a.tokenMade) < agentTokenTTL/2 {
		return err
	}
	id, err := pki.LoadIdentity(filepath.Join(a.server.DataDir, identityDir))
	if err != nil {
		return err
	}
	tls, err := id.ClientTLS()
	if err != nil {
		return err
	}
	c, err := client.NewPatient([]string{a.serverURL}, tls, "holt/"+version, ownServerWait)
	if err != nil {
		return err
	}
	defer c.Close()
	token, err := createToken(ctx, c, pki.RoleAgent, agentTokenTTL)
	if err != nil {
		return fmt.Errorf("making a join token for the agent: %w", err)
	}
	a.token = token.String()
	a.tokenMade = time.Now()
	return nil
}
