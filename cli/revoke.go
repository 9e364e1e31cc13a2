package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
)

// revocation is the JSON of holt revoke.
type revocation struct {
	Kind string `json:"kind"` // node or user
	Name string `json:"name"`
	// Secret is the name of the Secret in kube-system that records the revocation.
	Secret string `json:"secret"`
}

func newRevoke() *cobra.Command {
	var output outputFlag
	var cluster clusterFlags
	cmd := &cobra.Command{
		Use:   "revoke node/NAME | user/NAME",
		Short: "Revoke all certificates of a node or a user",
		Long: `Revoke all certificates of a node or a user.

Certificates that are issued later for the same name are rejected too, so a replacement machine or kubeconfig
needs a different name. Open watches, streams and console sessions of that name are closed.

To revoke a join token, use holt token revoke.`,
		Example: `  holt revoke user/ann
  holt revoke node/agent-1`,
		Args:              arguments("node/NAME or user/NAME"),
		ValidArgsFunction: completeRevoked,
		RunE: func(cmd *cobra.Command, args []string) error {
			user, note, err := parseRevoked(args[0])
			if err != nil {
				return err
			}
			return cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				err := credentials.RevokeCertificates(ctx, c, user)
				if apierrors.IsForbidden(err) {
					return fmt.Errorf("%w\nOnly administrators can revoke certificates. Pass a server's admin.kubeconfig with --kubeconfig", err)
				}
				if err != nil {
					return err
				}
				if node, ok := strings.CutPrefix(args[0], "node/"); ok {
					if isUnknownNode(ctx, c, node) {
						noteUnknownNode(cmd, node)
					} else {
						note = "To invalidate the tokens of its pods, run: kubectl delete node " + node + "\n" + note
					}
				}
				if strings.HasPrefix(args[0], "user/") && user != usernames.AdminUser && isUnknownUser(ctx, c, user) {
					noteUnknownUser(cmd, user)
				}
				key := usernames.RevocationSecret(user)
				if output.isJSON() {
					fmt.Fprint(cmd.ErrOrStderr(), note) // only a hint, so a failed write is ignored
					kind, name, _ := strings.Cut(args[0], "/")
					return printJSON(cmd, revocation{Kind: kind, Name: name, Secret: key.Name})
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(),
					"The certificates of %s are revoked.\n%sTo undo this, run: kubectl delete secret -n %s %s\n",
					args[0], note, key.Namespace, key.Name)
				return err
			})
		},
	}
	cluster.add(cmd)
	output.add(cmd)
	return cmd
}

// isUnknownNode reports whether the cluster has no such Node. A failed lookup is ignored, because the revocation has
// already succeeded.
func isUnknownNode(ctx context.Context, c *client.Client, name string) bool {
	err := c.Get(ctx, corev1.SchemeGroupVersion.WithResource("nodes"), "", name, &corev1.Node{})
	return apierrors.IsNotFound(err)
}

// noteUnknownNode points out a possible typo. A missing Node is not an error, because a deleted node still has valid
// certificates.
func noteUnknownNode(cmd *cobra.Command, name string) {
	cmd.PrintErrf("Note: the cluster has no node named %q. Unless you have deleted it, check the name with holt get nodes, "+
		"because the node that you meant may still be trusted.\n", name)
}

// isUnknownUser reports whether no role binding names the user, which is the only trace of a user in the cluster. A failed
// lookup is ignored, as in isUnknownNode.
func isUnknownUser(ctx context.Context, c *client.Client, name string) bool {
	isUser := func(s rbacv1.Subject) bool { return s.Kind == rbacv1.UserKind && s.Name == name }
	for _, resource := range []string{"clusterrolebindings", "rolebindings"} {
		var bindings struct {
			Items []struct{ Subjects []rbacv1.Subject }
		}
		data, err := c.Fetch(ctx, client.Path(rbacv1.SchemeGroupVersion.WithResource(resource), "", "", ""))
		if err != nil || json.Unmarshal(data, &bindings) != nil {
			return false
		}
		for _, binding := range bindings.Items {
			if slices.ContainsFunc(binding.Subjects, isUser) {
				return false
			}
		}
	}
	return true
}

// noteUnknownUser points out a possible typo. It is not an error, because a user can get permissions through a group.
func noteUnknownUser(cmd *cobra.Command, name string) {
	cmd.PrintErrf("Note: no RoleBinding or ClusterRoleBinding names the user %q. Unless this user's permissions come from a group, "+
		"check the name, because the user that you meant may still be trusted.\n", name)
}

// parseRevoked returns the user name in the certificates that arg refers to, and a note about what revoking them leaves
// valid. The note is empty or ends with a line break.
func parseRevoked(arg string) (user, note string, err error) {
	kind, name, _ := strings.Cut(arg, "/")
	switch {
	case kind == "node" && len(validation.IsDNS1123Subdomain(name)) == 0:
		note = "If the machine was stolen, then also run: holt rotate gossip\n"
		return usernames.NodePrefix + name, note, nil
	case kind != "user" || name == "":
		return "", "", errors.New("the argument must be node/NAME or user/NAME; for a join token, use holt token revoke")
	case strings.HasPrefix(name, "system:"):
		return "", "", fmt.Errorf("%q is reserved for the cluster and cannot be revoked as a user; see SECURITY.md", name)
	case name == usernames.AdminUser:
		note = "A server's admin.kubeconfig stays valid until you run: holt rotate all\n"
	}
	return name, note, nil
}

// completeRevoked completes the names of nodes. The cluster has no list of its users.
func completeRevoked(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if prefix, ok := strings.CutPrefix(typed, "node/"); ok {
		return prepend("node/", nodeNames.matching(cmd, prefix)), cobra.ShellCompDirectiveNoFileComp
	}
	return withPrefix([]string{"node/", "user/"}, typed), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}
