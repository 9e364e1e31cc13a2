package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/usernames"
)

func newRevoke() *cobra.Command {
	var kubeconfig string
	cmd := &cobra.Command{
		Use:   "revoke node/NAME | user/NAME",
		Short: "Refuse all certificates of a node or a user",
		Long: `Refuse all certificates of a node or a user.

Later certificates with the name are refused too, so the next machine or kubeconfig needs another name.
Its watches, streams and console logins end. Servers of release v0.1.0 ignore a revocation. For a join token, use holt token revoke.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, user, _ := strings.Cut(args[0], "/")
			note := ""
			switch {
			case kind == "node" && len(validation.IsDNS1123Subdomain(user)) == 0:
				user, note = usernames.NodePrefix+user, "To end the tokens of its pods, run: kubectl delete node "+user+"\n"+
					"If the machine was stolen, run then: holt rotate gossip\n"
			case kind != "user" || user == "":
				return errors.New("the argument is not node/NAME or user/NAME; for a join token, use holt token revoke")
			case strings.HasPrefix(user, "system:"):
				return fmt.Errorf("%q is a name of the cluster, and cannot be revoked as a user: see SECURITY.md", user)
			case user == usernames.AdminUser:
				note = "A server's admin.kubeconfig stays valid until you run: holt rotate all\n"
			}
			return withClient(cmd.Context(), kubeconfig, func(ctx context.Context, c *client.Client) error {
				if err := credentials.RevokeCertificates(ctx, c, user); err != nil {
					return err
				}
				key := usernames.RevocationSecret(user)
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "The certificates of %s are revoked.\n%sTo undo it, run: kubectl delete secret -n %s %s\n",
					args[0], note, key.Namespace, key.Name)
				return err
			})
		},
	}
	kubeconfigFlag(cmd, &kubeconfig)
	return cmd
}
