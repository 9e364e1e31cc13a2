package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/terminal"
)

// errProblems makes holt status --exit-code exit with exitProblems. The report has already said what is wrong.
var errProblems = errors.New("there are problems")

// exitProblems differs from 1, which means that the command could not get a report.
const exitProblems = 2

func newStatus() *cobra.Command {
	var output outputFlag
	var cluster clusterFlags
	var display clusterstatus.Display
	var namespace string
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the cluster's health on one screen, starting with its problems",
		Long: `Show the cluster's health on one screen, starting with its problems.

The most harmful problem comes first. Each one has its symptom, its cause as far as Holt knows it, and a command
to run next. Any server in the kubeconfig can answer, even when there is no leader.

The whole cluster needs the cluster-admin role. For a single namespace, the view role in it is enough.`,
		Example: `  holt status
  holt status -n shop --exit-code
  holt status --watch --context production`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if exitCode && display.Watch {
				return errors.New("--exit-code cannot be used with --watch, which never exits; omit one of them")
			}
			display.Out = cmd.OutOrStdout()
			display.Err = cmd.ErrOrStderr()
			display.JSON = output.isJSON()
			display.Terminal = terminal.CanRedraw(display.Out)
			c, _, err := cluster.connectAll(cmd.Context())
			if err != nil {
				return err
			}
			defer c.Close()
			var last *holtapi.Overview
			err = display.Run(cmd.Context(), func(ctx context.Context) (*holtapi.Overview, error) {
				var err error
				last, err = fetchStatus(ctx, c, namespace, display.All || display.JSON)
				return last, err
			})
			if err == nil && exitCode && slices.ContainsFunc(last.Problems, holtapi.Problem.NeedsAttention) {
				return errProblems
			}
			return err
		},
	}
	cluster.add(cmd)
	namespaceFlag(cmd, &namespace, "report on this namespace only (default: the whole cluster)")
	output.add(cmd)
	cmd.Flags().BoolVarP(&display.Watch, "watch", "w", false, "refresh the report every 2 seconds")
	cmd.Flags().BoolVar(&display.All, "all", false, "do not limit the list of problems to one screen, and do not shorten their reasons")
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 2 if anything is down, failed, degraded or at risk")
	return cmd
}

func fetchStatus(ctx context.Context, c *client.Client, namespace string, allLogs bool) (r *holtapi.Overview, err error) {
	if namespace == "" {
		r, err = clusterstatus.Fetch(ctx, c)
	} else {
		r, err = clusterstatus.FetchNamespace(ctx, c, namespace)
	}
	if err == nil {
		clusterstatus.AddLogLines(ctx, c, r, allLogs)
	}
	return r, err
}
