package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/jointoken"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

var secrets = corev1.SchemeGroupVersion.WithResource("secrets")

func newToken() *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Manage the tokens with which nodes join",
		// With both of these cobra refuses an unknown verb; it would print the help and succeed.
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTokenCreate(), newTokenList(), newTokenRevoke())
	return cmd
}

func newTokenCreate() *cobra.Command {
	var role, kubeconfig string
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Make a join token and print it",
		Long: `Make a join token and print it.

The token admits nodes of its role until it expires, or until holt token revoke.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if role != pki.RoleServer && role != pki.RoleAgent {
				return fmt.Errorf("--role %q: it is %s or %s", role, pki.RoleServer, pki.RoleAgent)
			}
			if ttl < 0 {
				return fmt.Errorf("--ttl %s: it must not be negative; 0 is for ever", ttl)
			}
			return withClient(cmd.Context(), kubeconfig, func(ctx context.Context, c *client.Client) error {
				t, err := createToken(ctx, c, role, ttl)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), t)
				return err
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&role, "role", pki.RoleAgent, "what the token admits: server or agent")
	f.DurationVar(&ttl, "ttl", 24*time.Hour, "how long the token is valid; 0 for ever")
	f.StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	return cmd
}

func createToken(ctx context.Context, c *client.Client, role string, ttl time.Duration) (pki.Token, error) {
	authority, err := c.Fetch(ctx, join.PathCA)
	if err != nil {
		return pki.Token{}, err
	}
	fingerprint, err := pki.Fingerprint(authority)
	if err != nil {
		return pki.Token{}, err
	}
	t, err := pki.NewToken(role, fingerprint)
	if err != nil {
		return t, err
	}
	var expires time.Time
	if ttl != 0 {
		expires = time.Now().Add(ttl)
	}
	return t, c.Create(ctx, secrets, jointoken.Secret(t, expires))
}

func newTokenList() *cobra.Command {
	var kubeconfig, output string
	cmd := &cobra.Command{
		Use: "list", Short: "List the join tokens, without their secrets", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("--output %q: it is json, or left out", output)
			}
			var tokens []credentials.TokenInfo
			err := withClient(cmd.Context(), kubeconfig, func(ctx context.Context, c *client.Client) (err error) {
				tokens, err = credentials.ListTokens(ctx, c)
				return err
			})
			if err != nil {
				return err
			}
			if output == "json" {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(tokens)
			}
			w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 3, ' ', 0)
			fmt.Fprintln(w, "ID\tROLE\tCREATED\tEXPIRES")
			for _, t := range tokens {
				if t.Expired {
					t.Expires += " (expired)"
				}
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", t.ID, t.Role, t.Created.Format(time.RFC3339), cmp.Or(t.Expires, "never"))
			}
			return w.Flush()
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "json, or a table if left out")
	cmd.Flags().StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	return cmd
}

func newTokenRevoke() *cobra.Command {
	var kubeconfig string
	cmd := &cobra.Command{
		Use: "revoke ID|TOKEN", Short: "Revoke a join token; machines that have joined with it stay", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withClient(cmd.Context(), kubeconfig, func(ctx context.Context, c *client.Client) error {
				id, err := credentials.RevokeToken(ctx, c, args[0])
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "token %s is revoked\n", id)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	return cmd
}
