package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/e2e/harness"
)

// HAProxy gets its clients as the agent does: by tproxy, at an address of the service range. It keeps their address too.
const (
	haproxyAddr  = "10.43.0.2:7000"
	haproxyRules = `table ip haproxy { chain prerouting { type filter hook prerouting priority -80;
		tcp flags syn / syn,ack ip daddr 10.43.0.2 tproxy to 127.0.0.1:7000 meta mark set %d; }; }`
	haproxyConfig = `
global
  nbthread %d
  maxconn 4000
listen echo
  mode tcp
  bind 127.0.0.1:7000 transparent
  option splice-auto
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  source 0.0.0.0 usesrc clientip
  server pod %s
`
)

// startHAProxy runs HAProxy on the agent's host until stop is called.
func startHAProxy(ctx context.Context, agent int, backend string) (pid int, stop func(), err error) {
	cmd := exec.CommandContext(ctx, "haproxy", "-db", "-f", "/dev/stdin")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(haproxyConfig, proxy.DefaultLoops(), backend))
	cmd.Stderr = os.Stderr
	err = harness.InNetNS(fmt.Sprintf("/proc/%d/ns/net", agent), func() error {
		if out, err := exec.CommandContext(ctx, "nft", fmt.Sprintf(haproxyRules, network.LocalMark)).CombinedOutput(); err != nil {
			return fmt.Errorf("nft: %w: %s", err, out)
		}
		return cmd.Start()
	})
	if err != nil {
		return 0, nil, err
	}
	stop = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	if err := joinCgroups(cmd.Process.Pid, agent); err != nil {
		stop()
		return 0, nil, err
	}
	return cmd.Process.Pid, stop, nil
}

// joinCgroups moves a process to the cgroups of another. Their depth costs time at each wake-up and each allocation.
func joinCgroups(pid, other int) error {
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", other))
	if err != nil {
		return err
	}
	for _, line := range strings.Fields(string(groups)) {
		_, rest, _ := strings.Cut(line, ":")
		controllers, group, _ := strings.Cut(rest, ":")
		file := filepath.Join("/sys/fs/cgroup", controllers, group, "cgroup.procs")
		if _, err := os.Stat(file); err != nil { // a hierarchy without controllers
			continue
		}
		if err := os.WriteFile(file, []byte(strconv.Itoa(pid)), 0); err != nil {
			return err
		}
	}
	return nil
}
