package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/cli/kubectl"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
)

func ownKubeconfig() string {
	home, _ := os.UserHomeDir() // a service may have no home directory
	return filepath.Join(cmp.Or(home, "/"), ".kube", "config")
}

// defaultKubeconfig returns the default of --kubeconfig, which is the same file that holt kubectl uses. If no file is
// readable, it still returns a path, so that the error can show it.
func defaultKubeconfig() string {
	own := ownKubeconfig()
	readable := kubectl.FirstReadable(adminKubeconfig, own)
	return cmp.Or(os.Getenv("KUBECONFIG"), readable, adminKubeconfig, own)
}

// clusterFlags are --kubeconfig and --context, which select the cluster that a command talks to.
type clusterFlags struct{ kubeconfig, context string }

const adminKubeconfigUsage = "kubeconfig file with an administrator's credentials"

// add adds the flags to a command that any user may run.
func (f *clusterFlags) add(cmd *cobra.Command) {
	f.addTo(cmd, cmd.Flags(), "kubeconfig file with the cluster's address and your credentials")
}

// addForAdmin adds the flags to a command that only administrators may run.
func (f *clusterFlags) addForAdmin(cmd *cobra.Command) {
	f.addTo(cmd, cmd.Flags(), adminKubeconfigUsage)
}

func (f *clusterFlags) addTo(cmd *cobra.Command, flags *pflag.FlagSet, kubeconfigUsage string) {
	flags.StringVar(&f.kubeconfig, "kubeconfig", defaultKubeconfig(), kubeconfigUsage)
	contextFlag(cmd, flags, &f.context)
}

func contextFlag(cmd *cobra.Command, flags *pflag.FlagSet, name *string) {
	flags.StringVar(name, "context", "", "kubeconfig context to use (default: the current context)")
	completeFlag(cmd, "context", contextNames)
}

func namespaceFlag(cmd *cobra.Command, namespace *string, usage string) {
	cmd.Flags().StringVarP(namespace, "namespace", "n", "", usage)
	completeFlag(cmd, "namespace", namespaceNames)
}

// clusterOf returns the values of the command's flags, for code that serves every command.
func clusterOf(cmd *cobra.Command) clusterFlags {
	return clusterFlags{kubeconfig: flagValue(cmd, "kubeconfig"), context: flagValue(cmd, "context")}
}

// flagValue returns the empty string if the command has no such flag.
func flagValue(cmd *cobra.Command, name string) string {
	if flag := cmd.Flag(name); flag != nil {
		return flag.Value.String()
	}
	return ""
}

func (f *clusterFlags) load() (*kubeconfig.Context, error) {
	return kubeconfig.LoadContext(f.kubeconfig, f.context)
}

// connectAll returns a client of all the cluster's servers in the kubeconfig, and the context's namespace.
func (f *clusterFlags) connectAll(ctx context.Context) (c *client.Client, namespace string, err error) {
	selected, err := f.load()
	if err != nil {
		return nil, "", err
	}
	c, err = selected.ConnectAll(ctx, "holt/"+version)
	return c, selected.Namespace, err
}

// withClient calls do with a client of only the context's own server. It is for commands that must not reach another
// cluster with the same CA, such as a restored copy, and for those that ask one particular server.
func (f *clusterFlags) withClient(ctx context.Context, do func(context.Context, *client.Client) error) error {
	selected, err := f.load()
	if err != nil {
		return err
	}
	c, err := selected.Connect(ctx, "holt/"+version)
	if err != nil {
		return err
	}
	defer c.Close()
	err = do(ctx, c)
	if errors.Is(err, client.ErrNoAnswer) {
		return singleServerError{err}
	}
	return err
}

// singleServerError marks the error of a command that has not tried the kubeconfig's other addresses.
type singleServerError struct{ error }

func (e singleServerError) Unwrap() error { return e.error }

// explainUnreachable adds the cluster's address, its origin and the next step to an error that means that no server
// answered.
func explainUnreachable(cmd *cobra.Command, err error) error {
	cluster := clusterOf(cmd)
	if !errors.Is(err, client.ErrNoAnswer) || cluster.kubeconfig == "" {
		return err
	}
	// Without the kubeconfig there is nothing to add, and the original error matters more than loadErr.
	selected, loadErr := cluster.load()
	if loadErr != nil {
		return err
	}
	addresses := selected.Addresses().URLs
	next := "Check that the servers are running and that this machine can reach them, " +
		"or select another cluster with --context or --kubeconfig."
	if _, single := errors.AsType[singleServerError](err); single && len(addresses) > 1 {
		addresses = addresses[:1]
		next = "This command uses only that address. Run holt status, which also tries the kubeconfig's other addresses, " +
			"or select another server with --context."
	}
	if errors.Is(err, client.ErrProxyLogin) {
		next = "Correct the proxy's user and password in the kubeconfig's proxy-url or in HTTPS_PROXY."
	}
	return fmt.Errorf("cannot reach the cluster at %s\n%w\nThe address comes from the context %q in %s (%s).\n%s",
		strings.Join(addresses, ", "), err, selected.Name, cluster.kubeconfig, kubeconfigOrigin(cmd), next)
}

// shortenUnavailable keeps only one server's explanation, such as that it has no leader, because the other servers repeat it
// or are down.
func shortenUnavailable(err error) error {
	unavailable, ok := errors.AsType[*client.UnavailableError](err)
	if !ok {
		return err
	}
	return shortenedError{err, strings.Replace(err.Error(), unavailable.Error(), unavailable.Answer.Error(), 1)}
}

// shortenedError replaces the message of an error.
type shortenedError struct {
	cause   error
	message string
}

func (e shortenedError) Error() string { return e.message }

func (e shortenedError) Unwrap() error { return e.cause }

func kubeconfigOrigin(cmd *cobra.Command) string {
	switch {
	case cmd.Flag("kubeconfig").Changed:
		return "set by --kubeconfig"
	case os.Getenv("KUBECONFIG") != "":
		return "set by KUBECONFIG"
	}
	return "the default kubeconfig"
}
