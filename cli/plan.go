package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/cli/manifests"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi/planapi"
)

func newPlan() *cobra.Command {
	var kubeconfig, output string
	var files []string
	var recursive bool
	var req planapi.Request
	cmd := &cobra.Command{
		Use:   "plan -f FILE",
		Short: "Show what an apply would do: changed fields, pods and their nodes, refusals",
		Long: `Show what an apply would do: changed fields, pods and their nodes, refusals.

A server runs admission, the controllers and the scheduler on a private copy of the state. New pods are assumed
to become ready. Nothing is changed or reserved. The command needs the rights that the apply needs.
It fails if something would be refused, or a new pod would get no node.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if output != "" && output != "json" {
				return fmt.Errorf("-o %q: it is json, or nothing", output)
			}
			if req.ForceConflicts && !req.ServerSide {
				return errors.New("--force-conflicts needs --server-side")
			}
			if req.Objects, err = manifests.Read(files, recursive, cmd.InOrStdin(), planapi.MaxRequest); err != nil {
				return err
			}
			c, ofContext, err := connectAll(cmd.Context(), kubeconfig)
			if err != nil {
				return err
			}
			defer c.Close()
			req.Namespace, req.EnforceNamespace = cmp.Or(req.Namespace, ofContext), req.Namespace != ""
			var report planapi.Report
			err = c.Do(cmd.Context(), client.Request{Method: http.MethodPost, Path: planapi.Path, Body: req, Idempotent: true}, &report)
			switch {
			case apierrors.IsNotFound(err):
				return errors.New("the server is too old for holt plan: upgrade it, or use kubectl diff")
			case err != nil:
				return err
			case output == "json":
				enc := json.NewEncoder(cmd.OutOrStdout())
				enc.SetIndent("", "  ")
				err = enc.Encode(report)
			default:
				err = printPlan(cmd.OutOrStdout(), &report)
			}
			if err == nil && !report.Succeeds() {
				return errors.New("the apply would not fully succeed, or the plan is incomplete: see the reasons above")
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of the user that would apply")
	f.StringSliceVarP(&files, "filename", "f", nil, "file or folder of manifests, or - for the standard input")
	f.BoolVarP(&recursive, "recursive", "R", false, "read the folders in a folder too")
	f.StringVarP(&req.Namespace, "namespace", "n", "", "namespace of the objects that name no namespace (default: that of the context)")
	f.BoolVar(&req.ServerSide, "server-side", false, "plan a server-side apply")
	f.BoolVar(&req.ForceConflicts, "force-conflicts", false, "take fields from other managers, with --server-side")
	f.StringVarP(&output, "output", "o", "", "json")
	return cmd
}

func printPlan(out io.Writer, report *planapi.Report) error {
	if err := display.Plan(out, report); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "Nothing was changed.")
	return err
}
