package cli

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/scheduler"
)

func newWhy() *cobra.Command {
	var kubeconfig, namespace string
	var probe bool
	cmd := &cobra.Command{
		Use:   "why pod/NAME | ingress/NAME",
		Short: "Say why a pod has no node, or why a site does not answer, and what would help",
		Long: `Say why a pod has no node, or why a site does not answer, and what would help.

For a pod: what speaks against each node, and which node misses the least.
For an Ingress: its class, routes, endpoints, ports, certificates and DNS names.
The object may be spelled as for kubectl, such as ing/NAME or pods NAME. The command needs the right to get it.`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, name, err := parseWhyObject(args)
			if err != nil {
				return err
			}
			c, _, err := connectAll(cmd.Context(), kubeconfig)
			if err != nil {
				return err
			}
			defer c.Close()
			object := url.PathEscape(namespace) + "/" + url.PathEscape(name)
			if kind == "ingress" {
				var e ingress.Explanation
				if err := c.Do(cmd.Context(), client.Request{Method: http.MethodGet, Path: api.PathWhyIngress + object}, &e); err != nil {
					return err
				}
				if probe {
					siteProber{net.DefaultResolver.LookupHost, new(net.Dialer).DialContext}.probe(cmd.Context(), &e)
				}
				return printSite(cmd.OutOrStdout(), namespace, name, e)
			}
			var e scheduler.Explanation
			if err := c.Do(cmd.Context(), client.Request{Method: http.MethodGet, Path: api.PathWhy + object}, &e); err != nil {
				return err
			}
			return printExplanation(cmd.OutOrStdout(), e)
		},
	}
	kubeconfigFlag(cmd, &kubeconfig)
	cmd.Flags().StringVarP(&namespace, "namespace", "n", "default", "the object's namespace")
	cmd.Flags().BoolVar(&probe, "probe", true, "look up the hosts of an Ingress, and connect to its nodes, from this machine")
	return cmd
}

// parseWhyObject returns the kind, "pod" or "ingress", and the name. It takes the spellings that kubectl takes and prints.
func parseWhyObject(args []string) (kind, name string, err error) {
	kind, name, _ = strings.Cut(strings.Join(args, "/"), "/")
	if name != "" && !strings.Contains(name, "/") {
		switch strings.ToLower(kind) {
		case "po", "pod", "pods":
			return "pod", name, nil
		case "ing", "ingress", "ingresses", "ingress.networking.k8s.io", "ingresses.networking.k8s.io":
			return "ingress", name, nil
		}
	}
	return "", "", fmt.Errorf("%q is not pod/NAME or ingress/NAME; for other objects, run holt status or kubectl describe", strings.Join(args, " "))
}

func printExplanation(out io.Writer, e scheduler.Explanation) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "pod/%s in %s: %s\n", e.Name, e.Namespace, e.Status)
	if len(e.Nodes) > 0 {
		fmt.Fprint(w, "\nNODE\tVERDICT\tREASON\n")
	}
	for _, n := range e.Nodes {
		if len(n.Refusals) == 0 {
			fmt.Fprintf(w, "%s\tfits\t\n", n.Node)
		}
		for _, r := range n.Refusals {
			fmt.Fprintf(w, "%s\t%s\t%s\n", n.Node, r.Rule, strings.Join(r.Reasons, ", "))
		}
	}
	if e.Nearest != "" {
		fmt.Fprintf(w, "\nNode %s misses the least. What would help:\n", e.Nearest)
	}
	for _, h := range e.Help {
		fmt.Fprintf(w, "- %s\n", h)
	}
	return w.Flush()
}
