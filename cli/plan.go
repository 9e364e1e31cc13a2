package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/cli/manifests"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

func newPlan() *cobra.Command {
	var cluster clusterFlags
	var output outputFlag
	var files []string
	var recursive bool
	var req holtapi.PlanRequest
	cmd := &cobra.Command{
		Use:   "plan -f FILE",
		Short: "Preview an apply: changed fields, where pods would run, and what would be rejected",
		Long: `Preview an apply: changed fields, where pods would run, and what would be rejected.

A server runs admission, the controllers and the scheduler on a private copy of the cluster's state, assuming
that new pods become ready. Nothing is changed or reserved. You need the same permissions as for the apply
itself.

The command fails if an object would be rejected, or if no node could run a new pod.`,
		Example: `  holt plan -f web.yaml
  holt plan -f manifests -R -n shop`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if req.ForceConflicts && !req.ServerSide {
				return errors.New("--force-conflicts needs --server-side")
			}
			if req.Objects, err = manifests.Read(files, recursive, cmd.InOrStdin(), holtapi.MaxPlanRequest); err != nil {
				return err
			}
			c, contextNamespace, err := cluster.connectAll(cmd.Context())
			if err != nil {
				return err
			}
			defer c.Close()

			req.EnforceNamespace = req.Namespace != "" // only a namespace from -n is enforced
			req.Namespace = cmp.Or(req.Namespace, contextNamespace)
			var report holtapi.PlanReport
			request := client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: req, Idempotent: true}
			err = c.Do(cmd.Context(), request, &report)
			switch {
			case err != nil:
				return err
			case output.isJSON():
				err = printJSON(cmd, report)
			default:
				err = printPlan(cmd.OutOrStdout(), &report)
			}
			if err == nil && !report.Succeeds() {
				return errors.New("the apply would not fully succeed, or the plan is incomplete; see the reasons above")
			}
			return err
		},
	}
	f := cmd.Flags()
	cluster.addTo(cmd, f, "kubeconfig file of the user who would apply the manifests")
	f.StringSliceVarP(&files, "filename", "f", nil, "file or directory with manifests, or - for standard input")
	f.BoolVarP(&recursive, "recursive", "R", false, "read subdirectories too")
	namespaceFlag(cmd, &req.Namespace, "namespace for objects that do not specify one (default: the context's namespace)")
	f.BoolVar(&req.ServerSide, "server-side", false, "plan a server-side apply")
	f.BoolVar(&req.ForceConflicts, "force-conflicts", false, "take over fields from other field managers; requires --server-side")
	output.add(cmd)
	return cmd
}

func printPlan(out io.Writer, report *holtapi.PlanReport) error {
	if err := display.Plan(out, report); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "Nothing was changed.")
	return err
}
