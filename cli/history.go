package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

type historyFlags struct {
	cluster                 clusterFlags
	output                  outputFlag
	namespace, since, until string
	user                    string
	types                   []string
	allNamespaces           bool
	limit                   int
}

func newHistory() *cobra.Command {
	var h historyFlags
	cmd := &cobra.Command{
		Use:   "history [KIND[/NAME]]",
		Short: "Show what changed in the last seven days, with diffs, restarts and Events",
		Long: `Show what changed in the last seven days, with diffs, restarts and Events.

You can ask about an object of any kind, even a deleted one. For a workload, the command also shows the
restarts and Events of its pods. Without a name, it shows the writes, restarts and health changes in the whole
namespace. You only see objects that you are allowed to read.`,
		Example: `  holt history deployment/web -n shop

  # Show all restarts of the last day.
  holt history -A --since 1d --type restart

  # Show what one user has changed or deleted.
  holt history -A --user ann`,
		Args:              arguments("[KIND]", "[NAME]"),
		ValidArgsFunction: completeObject(holtapi.DiagnosedKinds),
		RunE: func(cmd *cobra.Command, args []string) error {
			query, err := h.query(args)
			if err != nil {
				return err
			}
			page, err := h.fetch(cmd.Context(), query)
			if err != nil {
				return err
			}
			if !h.output.isJSON() {
				return display.History(cmd.OutOrStdout(), page, h.allNamespaces)
			}
			return printJSON(cmd, page)
		},
	}
	h.cluster.add(cmd)
	f := cmd.Flags()
	namespaceFlag(cmd, &h.namespace, "namespace to show (default: the context's namespace)")
	f.BoolVarP(&h.allNamespaces, "all-namespaces", "A", false, "show all namespaces, as well as cluster-scoped objects")
	f.StringVar(&h.since, "since", "", "only show changes after this point: an age such as 90m or 2d, or an RFC 3339 time")
	f.StringVar(&h.until, "until", "", "only show changes before this point, in the same format as --since")
	f.StringVar(&h.user, "user", "", "only show the changes that this user made")
	f.StringSliceVar(&h.types, "type", nil,
		"types of change to show: created, edited, deleted, rollout, scaled, restart, unhealthy, healthy, pod or event")
	_ = cmd.RegisterFlagCompletionFunc("type", completeChangeTypes) // fails only for an unknown flag, or the second time
	f.IntVar(&h.limit, "limit", 200,
		fmt.Sprintf("number of changes to show, counting from the newest; at most %d", holtapi.MaxHistoryPage))
	h.output.add(cmd)
	cmd.MarkFlagsMutuallyExclusive("namespace", "all-namespaces")
	return cmd
}

// completeChangeTypes completes the last item of a comma-separated list.
func completeChangeTypes(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	types := []string{"created", "edited", "deleted", "rollout", "scaled", "restart", "unhealthy", "healthy", "pod", "event"}
	earlierItems := typed[:strings.LastIndex(typed, ",")+1]
	return withPrefix(prepend(earlierItems, types), typed), cobra.ShellCompDirectiveNoFileComp
}

// query turns the arguments and flags into the parameters of a request. fetch adds the namespace.
func (h historyFlags) query(args []string) (url.Values, error) {
	kind, name, hasName := strings.Cut(strings.Join(args, "/"), "/")
	kindIsEmpty := len(args) > 0 && kind == ""
	nameIsInvalid := hasName && (name == "" || strings.Contains(name, "/"))
	if kindIsEmpty || nameIsInvalid {
		return nil, fmt.Errorf("%q is not in the form KIND/NAME, such as deployment/shop; to select a namespace, use -n",
			strings.Join(args, " "))
	}

	defaultTypes := "created,edited,deleted,rollout,scaled,restart,unhealthy,healthy"
	if hasName {
		defaultTypes += ",event"
	}
	isPod := slices.Contains([]string{"po", "pod", "pods"}, strings.ToLower(kind))
	if isPod || h.user != "" { // deleting or evicting a workload's pod has the type pod
		defaultTypes += ",pod"
	}

	since, err := historyTime("--since", h.since)
	if err != nil {
		return nil, err
	}
	until, err := historyTime("--until", h.until)
	if err != nil {
		return nil, err
	}
	return url.Values{
		"kind":   {kind},
		"name":   {name},
		"user":   {h.user},
		"type":   {cmp.Or(strings.Join(h.types, ","), defaultTypes)},
		"since":  {since},
		"until":  {until},
		"limit":  {strconv.Itoa(h.limit)},
		"fields": {"true"},
	}, nil
}

// historyTime turns an age into an RFC 3339 time. It returns such a time, or the empty string, unchanged.
func historyTime(flag, value string) (string, error) {
	if _, err := time.Parse(time.RFC3339, value); err == nil || value == "" {
		return value, nil
	}
	age, err := parseDuration(value)
	if err != nil || age < 0 {
		return "", fmt.Errorf("invalid %s %q; use an age such as 90m or 2d, or a time such as 2026-01-02T15:04:05Z", flag, value)
	}
	return time.Now().Add(-age).Format(time.RFC3339Nano), nil
}

func (h historyFlags) fetch(ctx context.Context, query url.Values) (page holtapi.HistoryPage, err error) {
	c, contextNamespace, err := h.cluster.connectAll(ctx)
	if err != nil {
		return page, err
	}
	defer c.Close()
	if !h.allNamespaces {
		query.Set("namespace", cmp.Or(h.namespace, contextNamespace, "default"))
	}
	err = c.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathChanges, Query: query.Encode()}, &page)
	return page, err
}
