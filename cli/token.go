package cli

import (
	"cmp"
	"context"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

var secrets = corev1.SchemeGroupVersion.WithResource("secrets")

func newToken() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage the tokens that machines use to join the cluster",
		Example: `  holt token create
  holt token list`,
		Args: arguments(),
		RunE: showHelp,
	}
	cmd.AddCommand(newTokenCreate(), newTokenList(), newTokenRevoke())
	return cmd
}

// createdToken is the JSON of holt token create.
type createdToken struct {
	ID    string `json:"id"`
	Role  string `json:"role"`
	Token string `json:"token"`
}

func newTokenCreate() *cobra.Command {
	var output outputFlag
	var cluster clusterFlags
	var role string
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a join token and print it",
		Long: `Create a join token and print it.

Machines can join with the token, in the role that --role sets, until it expires or you run holt token revoke.`,
		Example: `  holt token create > agent-token
  holt token create --role server --ttl 7d`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if role != pki.RoleServer && role != pki.RoleAgent {
				return fmt.Errorf("invalid --role %q; use %s or %s", role, pki.RoleServer, pki.RoleAgent)
			}
			if ttl < 0 {
				return fmt.Errorf("invalid --ttl %s: it must not be negative; use 0 for a token that never expires", ttl)
			}
			if err := protectOutput(cmd); err != nil {
				return err
			}
			return cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				token, err := createToken(ctx, c, role, ttl)
				if err != nil {
					return err
				}
				if output.isJSON() {
					return printJSON(cmd, createdToken{ID: token.ID, Role: role, Token: token.String()})
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), token)
				return err
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&role, "role", pki.RoleAgent, "role of the machines that join with this token: server or agent")
	completeFlag(cmd, "role", oneOf(pki.RoleServer, pki.RoleAgent))
	output.add(cmd)
	durationFlag(f, &ttl, "ttl", 24*time.Hour, "how long the token is valid; 0 means forever")
	cluster.addForAdmin(cmd)
	return cmd
}

// createToken creates a join token and stores it as a Secret. With a ttl of 0, the token never expires.
func createToken(ctx context.Context, c *client.Client, role string, ttl time.Duration) (pki.Token, error) {
	authority, err := c.Fetch(ctx, join.PathCA)
	if err != nil {
		return pki.Token{}, err
	}
	fingerprint, err := pki.Fingerprint(authority)
	if err != nil {
		return pki.Token{}, err
	}
	token, err := pki.NewToken(role, fingerprint)
	if err != nil {
		return token, err
	}
	var expires time.Time
	if ttl != 0 {
		expires = time.Now().Add(ttl)
	}
	err = c.Create(ctx, secrets, jointoken.Secret(token, expires))
	return token, err
}

func newTokenList() *cobra.Command {
	var cluster clusterFlags
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the join tokens, without their secrets",
		Example: "  holt token list",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var tokens []credentials.TokenInfo
			err := cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) (err error) {
				tokens, err = credentials.ListTokens(ctx, c)
				return err
			})
			if err != nil {
				return err
			}
			if output.isJSON() {
				return printJSON(cmd, tokens)
			}
			w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 3, ' ', 0)
			fmt.Fprintln(w, "ID\tROLE\tCREATED\tEXPIRES")
			for _, token := range tokens {
				if token.Expired {
					token.Expires += " (expired)"
				}
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", token.ID, token.Role, token.Created.Format(time.RFC3339), cmp.Or(token.Expires, "never"))
			}
			return w.Flush()
		},
	}
	output.add(cmd)
	cluster.addForAdmin(cmd)
	return cmd
}

// revokedToken is the JSON of holt token revoke.
type revokedToken struct {
	ID string `json:"id"`
}

func newTokenRevoke() *cobra.Command {
	var output outputFlag
	var cluster clusterFlags
	cmd := &cobra.Command{
		Use:   "revoke ID|TOKEN",
		Short: "Revoke a join token; machines that already joined with it are not affected",
		Long: `Revoke a join token; machines that already joined with it are not affected.

If the token is in a server's file server-token or agent-token, that server writes a new one to the file.`,
		Example: `  # Use an ID that holt token list shows.
  holt token revoke a1b2c3d4`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 { // the message must not repeat the argument, which may be a secret
				return usageError(cmd, "unexpected second argument; revoke one token at a time")
			}
			return arguments("ID or TOKEN")(cmd, args)
		},
		ValidArgsFunction: completeArgument(fromCluster(tokenIDs)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				id, err := credentials.RevokeToken(ctx, c, args[0])
				if err != nil {
					return err
				}
				if output.isJSON() {
					return printJSON(cmd, revokedToken{ID: id})
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "token %s is revoked\n", id)
				return err
			})
		},
	}
	output.add(cmd)
	cluster.addForAdmin(cmd)
	return cmd
}

func tokenIDs(ctx context.Context, c *client.Client, _ string) ([]string, error) {
	tokens, err := credentials.ListTokens(ctx, c)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, token := range tokens {
		ids = append(ids, token.ID)
	}
	return ids, nil
}
