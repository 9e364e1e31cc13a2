package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// kubeconfigOptions are the flags of holt kubeconfig.
type kubeconfigOptions struct {
	user         kubeconfig.User
	grant        credentials.Grant
	admin        clusterFlags
	server, file string
	hosts        []string
}

func newKubeconfig() *cobra.Command {
	var o kubeconfigOptions
	cmd := &cobra.Command{
		Use:   "kubeconfig --user NAME",
		Short: "Create a kubeconfig for a user",
		Long: `Create a kubeconfig for a user.

The private key is generated on this machine, and the cluster signs its certificate. The user gets the
permissions of the roles that are bound to their name and groups. To invalidate all of a user's certificates,
use holt revoke.

--role binds a role, and takes away those that this command gave the user earlier, except in other namespaces.
A role that can create pods needs --namespace, unless it is cluster-admin. If that namespace has no Pod Security
level, it gets the level baseline, so that the user cannot become root on a node.

The new kubeconfig points to the same servers as yours, at their external addresses if the API answers
there. To choose other addresses, pass --address or --server.`,
		Example: `  # Let ann edit the namespace shop for 90 days.
  holt kubeconfig --user ann --role edit -n shop --ttl 90d --file ann.kubeconfig

  # Get a kubeconfig for your laptop from a server.
  (umask 077; ssh root@SERVER holt kubeconfig --user ann --role cluster-admin --address SERVER > ann.kubeconfig)`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(cmd); err != nil {
				return err
			}
			if o.file == "" {
				if err := protectOutput(cmd); err != nil {
					return err
				}
			}
			content, err := o.issue(cmd)
			if err != nil {
				return err
			}
			return o.write(rawOutput(cmd), content)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.user.Name, "user", "", "name of the user")
	f.StringSliceVar(&o.user.Groups, "group", nil, "groups that the user belongs to")
	durationFlag(f, &o.user.Lifetime, "ttl", 30*24*time.Hour, "how long the certificate is valid, from 10m to 365d")
	f.StringVar(&o.grant.Role, "role", "", "ClusterRole to grant to the user, such as cluster-admin, admin, edit or view")
	namespaceFlag(cmd, &o.grant.Namespace, "default namespace of the new kubeconfig; also limits --role to that namespace")
	f.StringSliceVar(&o.hosts, "address", nil,
		"HOST[:PORT] at which the user connects to each server; the host does not have to be in the server's certificate")
	f.StringVar(&o.server, "server", "",
		"single URL at which the user reaches the API; its host must be in the servers' certificates")
	f.StringVar(&o.file, "file", "", "write the kubeconfig to this new file, with mode 0600 (default: standard output)")
	o.admin.addForAdmin(cmd)
	completeFlag(cmd, "role", objectNames(rbacv1.SchemeGroupVersion.WithResource("clusterroles"), false))
	cmd.MarkFlagsMutuallyExclusive("address", "server")
	return cmd
}

func (o *kubeconfigOptions) validate(cmd *cobra.Command) error {
	if o.user.Name == "" {
		return usageError(cmd, "missing flag --user NAME")
	}
	if err := o.user.Validate(); err != nil {
		return err
	}
	if err := o.grant.Validate(); err != nil {
		return err
	}
	// An unset variable in a script must not widen the role to the whole cluster.
	for _, name := range []string{"namespace", "role"} {
		if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
			return fmt.Errorf("--%s is empty; pass a name, or omit the flag", name)
		}
	}
	// An error usually means that the file is new or that --file is not set. An unusable path fails later, in write.
	if _, err := os.Lstat(o.file); err == nil {
		return fmt.Errorf("--file %s already exists; choose another name, or move that file aside", o.file)
	}
	return nil
}

// addresses parses --address or --server. If neither is set, the result has no URLs.
func (o *kubeconfigOptions) addresses() (a kubeconfig.Addresses, err error) {
	switch {
	case o.hosts != nil:
		if a, err = kubeconfig.ParseAddresses(o.hosts); err != nil {
			return a, fmt.Errorf("--address: %w", err)
		}
	case o.server != "":
		if _, err := join.URL(o.server); err != nil || !strings.HasPrefix(o.server, "https://") {
			return a, fmt.Errorf("invalid --server %q; use https://HOST:PORT", o.server)
		}
		a.URLs = []string{o.server}
	}
	return a, nil
}

// issue returns the new kubeconfig. It checks the role first, so that a role that cannot be granted changes nothing. It binds
// the role only after the certificate has been issued, because a rejected request would otherwise leave the user with permissions.
// If a later step fails, the certificate and the role binding stay in the cluster, but the private key is discarded.
func (o *kubeconfigOptions) issue(cmd *cobra.Command) ([]byte, error) {
	ctx := cmd.Context()
	addresses, err := o.addresses()
	if err != nil {
		return nil, err
	}
	admin, err := o.admin.load()
	if err != nil {
		return nil, err
	}
	c, err := admin.ConnectAll(ctx, "holt/"+version)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if addresses.URLs == nil {
		if addresses, err = admin.Addresses().External(ctx, c); err != nil {
			return nil, err
		}
	}

	if err := credentials.CheckNotRevoked(ctx, c, o.user.Name); err != nil {
		return nil, err
	}
	var grant *credentials.Plan
	if o.grant.Role != "" {
		if grant, err = o.grant.Plan(ctx, c, o.user.Name); err != nil {
			return nil, err
		}
	}
	id, err := o.user.Issue(ctx, c)
	if err != nil {
		return nil, err
	}
	if grant != nil {
		if err := grant.Apply(ctx, c, func(change string) { cmd.PrintErrln(change) }); err != nil {
			return nil, err
		}
		expires := time.Now().Add(o.user.Lifetime).Format(time.DateOnly)
		cmd.PrintErrf("The kubeconfig points to %s and expires on %s.\n", strings.Join(addresses.URLs, ", "), expires)
	}
	return addresses.Kubeconfig(id, o.user.Name, o.grant.Namespace)
}

func (o *kubeconfigOptions) write(out io.Writer, content []byte) error {
	if o.file == "" {
		_, err := out.Write(content)
		return err
	}
	if err := os.MkdirAll(filepath.Dir(o.file), 0o700); err != nil {
		return err
	}
	return datadir.WriteFile(o.file, content)
}
