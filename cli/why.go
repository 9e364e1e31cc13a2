package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

func newWhy() *cobra.Command {
	var cluster clusterFlags
	var namespace string
	var output outputFlag
	var probe bool
	cmd := &cobra.Command{
		Use:   "why KIND/NAME",
		Short: "Explain why an object does not work, and how to fix it",
		Long: `Explain why an object does not work, and how to fix it.

The command follows the chain of objects to the cause, for example from a Deployment to a pod and on to its
PersistentVolumeClaim. It also tells you what it did not check.

It supports pods, Deployments, StatefulSets, DaemonSets, ReplicaSets, ReplicationControllers, Jobs, CronJobs,
HorizontalPodAutoscalers, Services, PersistentVolumeClaims, PersistentVolumes, Ingresses, Gateways and their routes,
nodes, and custom resources. You can write the object as you would for kubectl, such as deploy/NAME or pods NAME.

You need permission to get the object, and you only see related objects that you are allowed to read.`,
		Example: `  holt why deployment/web -n shop
  holt why node agent-1 -o json`,
		Args:              arguments("KIND/NAME", "[NAME]"),
		ValidArgsFunction: completeObject(holtapi.DiagnosedKinds),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, name, err := parseWhyObject(args)
			if err != nil {
				return err
			}
			c, contextNamespace, err := cluster.connectAll(cmd.Context())
			if err != nil {
				return err
			}
			defer c.Close()
			namespace := cmp.Or(namespace, contextNamespace)
			d, err := fetchDiagnosis(cmd.Context(), c, kind, namespace, name)
			if err != nil {
				return explainNotFound(err, kind, namespace)
			}
			if probe {
				prober := siteProber{lookup: net.DefaultResolver.LookupHost, dial: new(net.Dialer).DialContext}
				// A failed lookup or connection becomes a finding in d, and does not fail the command.
				prober.probe(cmd.Context(), &d)
			}
			if output.isJSON() {
				return printJSON(cmd, d)
			}
			_, err = fmt.Fprint(cmd.OutOrStdout(), display.Diagnosis(&d))
			return err
		},
	}
	cluster.add(cmd)
	namespaceFlag(cmd, &namespace, "namespace of the object (default: the context's namespace)")
	cmd.Flags().BoolVar(&probe, "probe", true, "for an Ingress, look up its hosts and connect to its nodes from this machine")
	output.add(cmd)
	return cmd
}

// parseWhyObject returns the singular name of the kind, and the name of the object. It accepts the same spellings as
// kubectl.
func parseWhyObject(args []string) (kind, name string, err error) {
	word, name, hasBoth := strings.Cut(strings.Join(args, "/"), "/")
	k, isKind := holtapi.DiagnosedKindNamed(word)
	switch {
	case isKind && name == "":
		return "", "", fmt.Errorf("missing the name of the %s; run: holt why %[1]s NAME", k.Name)
	case isKind && !strings.Contains(name, "/"):
		return k.Name, name, nil
	case !isKind && word != "" && name != "" && !strings.Contains(name, "/"): // only the server knows the custom resources
		return word, name, nil
	case !hasBoth && word != "":
		return "", "", fmt.Errorf("missing the resource kind before %q; for example, run holt why pod %[1]s or holt why deployment %[1]s", word)
	}
	var names []string
	for _, k := range holtapi.DiagnosedKinds {
		names = append(names, k.Name)
	}
	return "", "", fmt.Errorf("%q is not KIND/NAME with a supported kind (%s, or a custom resource); for other objects, run holt status or kubectl describe",
		strings.Join(args, " "), strings.Join(names, ", "))
}

// explainNotFound adds the namespace to the error about a missing object.
func explainNotFound(err error, kind, namespace string) error {
	k, _ := holtapi.DiagnosedKindNamed(kind)
	if !apierrors.IsNotFound(err) || !k.Namespaced() {
		return err
	}
	return fmt.Errorf("%w in the namespace %q; to select another namespace, use -n", err, namespace)
}

// fetchDiagnosis asks a server to explain an object.
func fetchDiagnosis(ctx context.Context, c *client.Client, kind, namespace, name string) (d holtapi.Diagnosis, err error) {
	query := url.Values{"kind": {kind}, "namespace": {namespace}, "name": {name}}
	err = c.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathDiagnosis, Query: query.Encode()}, &d)
	return d, err
}
