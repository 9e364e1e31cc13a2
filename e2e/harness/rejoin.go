package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/localcluster"
)

// AgentDataDir returns the data directory of a host's agent. On a server's host, it is next to the server's.
func (c *Cluster) AgentDataDir(host localcluster.Host) string {
	dir := c.Local.DataDir(host.Name)
	if host.Role == localcluster.RoleServer {
		return filepath.Join(filepath.Dir(dir), "agent-data")
	}
	return dir
}

// Rejoin starts a plain agent's host, which must be powered off, as a new machine with another node name. The host loses
// its identity, and keeps the rest of its data directory. Rejoin replaces c.Local, so no other goroutine may be using c.
func (c *Cluster) Rejoin(ctx context.Context, host, oldNode, newNode, joinToken string) error {
	if err := os.RemoveAll(filepath.Join(c.Local.DataDir(host), "tls")); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.Local.Dir(), "agent-token"), []byte(joinToken), 0o600); err != nil {
		return err
	}
	if err := renameInRecord(filepath.Join(c.Local.Dir(), "sandbox.json"), oldNode, newNode); err != nil {
		return err
	}
	reloaded, err := localcluster.Load(c.Local.Name())
	if err != nil {
		return err
	}
	c.Local = reloaded
	return c.Local.Start(ctx, host)
}

// renameInRecord changes the flag --name in the recorded command line of a host.
func renameInRecord(file, oldNode, newNode string) error {
	record, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, record); err != nil {
		return err
	}
	before, after, found := bytes.Cut(compact.Bytes(), fmt.Appendf(nil, `"--name",%q`, oldNode))
	if !found {
		return fmt.Errorf("no host in %s runs with --name %s", file, oldNode)
	}
	return os.WriteFile(file, fmt.Appendf(nil, `%s"--name",%q%s`, before, newNode, after), 0o600)
}
