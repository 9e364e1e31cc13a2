package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi/historyapi"
)

type historyFlags struct {
	kubeconfig, namespace, since, until, output string
	types                                       []string
	allNamespaces                               bool
	limit                                       int
}

func newHistory() *cobra.Command {
	var h historyFlags
	cmd := &cobra.Command{
		Use:   "history [KIND[/NAME]]",
		Short: "Show what changed in the last seven days, with diffs, restarts and Events",
		Long: `Show what changed in the last seven days, with diffs, restarts and Events.

The object may be of any kind, and may be deleted. For a workload, the command also shows the restarts and Events of its pods.
Without a name it shows the namespace's writes, restarts and changes of health. It shows only objects that you may read.`,
		Args: cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			query, err := h.query(args)
			if err != nil {
				return err
			}
			page, err := h.fetch(cmd.Context(), query)
			if err != nil {
				return err
			}
			if h.output == "" {
				return display.History(cmd.OutOrStdout(), page, h.allNamespaces)
			}
			enc := json.NewEncoder(cmd.OutOrStdout())
			enc.SetIndent("", "  ")
			return enc.Encode(page)
		},
	}
	kubeconfigFlag(cmd, &h.kubeconfig)
	f := cmd.Flags()
	f.StringVarP(&h.namespace, "namespace", "n", "", "the namespace (default: that of the context)")
	f.BoolVarP(&h.allNamespaces, "all-namespaces", "A", false, "show all namespaces, and the objects without a namespace")
	f.StringVar(&h.since, "since", "", "leave out older changes: an age such as 90m or 2d, or a time in RFC 3339")
	f.StringVar(&h.until, "until", "", "leave out newer changes, in the form of --since")
	f.StringSliceVar(&h.types, "type", nil, "some of created, edited, deleted, rollout, scaled, restart, unhealthy, healthy, pod and event")
	f.IntVar(&h.limit, "limit", 200, fmt.Sprintf("show this many of the newest changes, at most %d", historyapi.MaxLimit))
	f.StringVarP(&h.output, "output", "o", "", "json")
	cmd.MarkFlagsMutuallyExclusive("namespace", "all-namespaces")
	return cmd
}

func (h historyFlags) query(args []string) (url.Values, error) {
	if h.output != "" && h.output != "json" {
		return nil, fmt.Errorf("-o %q: it is json, or nothing", h.output)
	}
	kind, name, named := strings.Cut(strings.Join(args, "/"), "/")
	if len(args) > 0 && kind == "" || named && name == "" || strings.Contains(name, "/") {
		return nil, fmt.Errorf("%q is not KIND/NAME, such as deployment/shop; give the namespace with -n", strings.Join(args, " "))
	}
	types := "created,edited,deleted,rollout,scaled,restart,unhealthy,healthy"
	if named {
		types += ",event"
	}
	switch strings.ToLower(kind) {
	case "po", "pod", "pods":
		types += ",pod"
	}
	since, errSince := historyTime("--since", h.since)
	until, errUntil := historyTime("--until", h.until)
	return url.Values{"kind": {kind}, "name": {name}, "type": {cmp.Or(strings.Join(h.types, ","), types)}, "since": {since}, "until": {until},
		"limit": {strconv.Itoa(h.limit)}, "fields": {"true"}}, cmp.Or(errSince, errUntil)
}

// historyTime turns an age into a time.
func historyTime(flag, value string) (string, error) {
	if _, err := time.Parse(time.RFC3339, value); err == nil || value == "" {
		return value, nil
	}
	age, err := time.ParseDuration(value)
	if number, ok := strings.CutSuffix(value, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		age = time.Duration(days) * 24 * time.Hour
	}
	if err != nil || age < 0 {
		return "", fmt.Errorf("%s %q: give an age such as 90m or 2d, or a time such as 2026-01-02T15:04:05Z", flag, value)
	}
	return time.Now().Add(-age).Format(time.RFC3339Nano), nil
}

func (h historyFlags) fetch(ctx context.Context, query url.Values) (page historyapi.Page, err error) {
	c, ofContext, err := connectAll(ctx, h.kubeconfig)
	if err != nil {
		return page, err
	}
	defer c.Close()
	if !h.allNamespaces {
		query.Set("namespace", cmp.Or(h.namespace, ofContext, "default"))
	}
	err = c.Do(ctx, client.Request{Method: http.MethodGet, Path: historyapi.Path, Query: query.Encode()}, &page)
	// An older server refuses the path itself, with other words.
	if (apierrors.IsNotFound(err) || apierrors.IsForbidden(err)) && !strings.Contains(err.Error(), "the history") {
		err = errors.New("the server is too old to keep a history: upgrade it, or use kubectl events and kubectl rollout history")
	}
	return page, err
}
