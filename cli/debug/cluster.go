package debug

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// addCluster adds the files about the cluster. Failures are listed in missing.txt. It gives up if it cannot connect or read
// the version, and continues after any later failure.
func addCluster(ctx context.Context, b *bundle, o Options) {
	c, admin, err := o.Machine.Connect(ctx, o.Kubeconfig, o.Context)
	if err != nil {
		b.miss("cluster", err)
		return
	}
	defer c.Close()
	if !b.add(ctx, "cluster/version.json", func(ctx context.Context, w io.Writer) error {
		var version any
		if err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: "/version"}, &version); err != nil {
			return fmt.Errorf("no cluster data was collected: %w", err)
		}
		return writeJSON(w, parseFields("gitVersion goVersion platform").project(b.filter, "", version))
	}) {
		return
	}
	leaderless := false
	b.add(ctx, "cluster/status.txt", func(ctx context.Context, w io.Writer) error {
		report, err := clusterstatus.Fetch(ctx, c)
		if err == nil {
			leaderless = report.Leader == ""
			_, err = io.WriteString(w, clusterstatus.Text(status(b.filter, report), true))
		}
		return err
	})
	// Without a readable agent certificate, node stays empty and the node's metrics are left out.
	node := ""
	if _, cert, err := o.Machine.Agent.Identity(); err == nil {
		node = machine.NameIn(cert)
	}
	for _, r := range resources {
		name := path.Base(r.path)
		query := url.Values{"limit": {"200"}}
		if leaderless {
			query.Set("resourceVersion", "0") // the asked server answers from its own state
		}
		if !admin && name == "pods" {
			query.Set("fieldSelector", "spec.nodeName="+node)
		}
		b.add(ctx, "cluster/"+name+".jsonl", func(ctx context.Context, w io.Writer) error {
			allowed := parseFields(commonFields + r.fields)
			enc := json.NewEncoder(w)
			return list(ctx, c, r.path, query, func(object any) error { return enc.Encode(allowed.project(b.filter, "", object)) })
		})
	}
	if node != "" {
		addMetrics(ctx, b, c, "agent", "/api/v1/nodes/"+node+"/proxy/metrics")
		addMetrics(ctx, b, c, "pods", "/api/v1/nodes/"+node+"/proxy/metrics/resource")
	}
	for _, server := range slices.Compact(slices.Sorted(slices.Values(c.Servers()))) {
		// A server with a malformed URL is silently skipped.
		if u, err := url.Parse(server); err == nil {
			c.SetServers([]string{server})
			addMetrics(ctx, b, c, "server-"+strings.ReplaceAll(b.filter.value(u.Host), ":", "-"), "/metrics")
		}
	}
}

func list(ctx context.Context, c *client.Client, path string, query url.Values, each func(any) error) error {
	for {
		var page struct {
			Metadata struct{ Continue string }
			Items    []json.RawMessage
		}
		if err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: path, Query: query.Encode()}, &page); err != nil {
			return err
		}
		for _, item := range page.Items {
			var object any
			if err := json.Unmarshal(item, &object); err != nil {
				return err
			}
			if err := each(object); err != nil {
				return err
			}
		}
		if page.Metadata.Continue == "" {
			return nil
		}
		query.Del("resourceVersion")
		query.Set("continue", page.Metadata.Continue)
	}
}

// status copies the allowed fields of holt status. Its reasons quote probes and containers.
func status(f *filter, r *holtapi.Overview) *holtapi.Overview {
	out := &holtapi.Overview{Server: r.Server, Time: r.Time, Leader: r.Leader, Errors: r.Errors, Warnings: r.Warnings,
		Nodes: r.Nodes, Pods: r.Pods, Workloads: r.Workloads, LoadBalancers: r.LoadBalancers, Sites: r.Sites, Certificates: r.Certificates,
		Volumes: r.Volumes, Extensions: r.Extensions, Requested: r.Requested, NextExpiry: r.NextExpiry, LastBackup: r.LastBackup,
		NodeVersions: r.NodeVersions}
	for _, p := range r.Problems {
		command, _, _ := strings.Cut(p.Command, "   #")
		out.Problems = append(out.Problems, holtapi.Problem{Severity: p.Severity, Object: f.value(p.Object), Namespace: p.Namespace,
			Reason: f.text(p.Reason), Command: f.value(command)})
	}
	for _, s := range r.Servers {
		out.Servers = append(out.Servers, holtapi.ServerStatus{Name: s.Name, Voter: s.Voter, Alive: s.Alive, Lag: s.Lag, Version: s.Version,
			LastBackup: s.LastBackup, BackupSeconds: s.BackupSeconds, BackupError: f.text(s.BackupError)})
	}
	return out
}
