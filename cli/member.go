package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
)

func newMember() *cobra.Command {
	var cluster clusterFlags
	cmd := &cobra.Command{
		Use:   "member",
		Short: "List or remove the cluster's servers, or transfer leadership",
		Example: `  holt member list
  holt member remove server-3`,
		Args: arguments(),
		RunE: showHelp,
	}
	cluster.addTo(cmd, cmd.PersistentFlags(), adminKubeconfigUsage)
	cmd.AddCommand(newMemberList(&cluster), newMemberRemove(&cluster), newMemberTransfer(&cluster))
	return cmd
}

func newMemberList(cluster *clusterFlags) *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the servers and how up to date each one is",
		Long: `List the servers and how up to date each one is.

LAST is the index of a server's last log entry. LAG is the number of entries that another server has applied
but this one has not. STATE is the revision and digest of its data; servers at the same revision must have the
same digest.

Any server can answer, even when there is no leader. In that case, the list shows only what that server knows.`,
		Example: `  holt member list
  holt member list -o json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, _, err := cluster.connectAll(cmd.Context()) // during an outage, no server may hold the virtual IP
			if err != nil {
				return err
			}
			defer c.Close()
			var list holtapi.MemberList
			if err := c.Do(cmd.Context(), client.Request{Method: http.MethodGet, Path: join.PathMembers}, &list); err != nil {
				return err
			}
			if output.isJSON() {
				return printJSON(cmd, list)
			}
			if list.Leader == "" {
				// This is only a hint, so a failed write does not fail the command.
				_, _ = fmt.Fprintln(cmd.ErrOrStderr(), "The server that responded has no leader, so the list shows only what that server can reach.")
			}
			return printMembers(cmd.OutOrStdout(), list)
		},
	}
	output.add(cmd)
	return cmd
}

func printMembers(out io.Writer, list holtapi.MemberList) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "NAME\tADDRESS\tROLE\tALIVE\tLAST\tLAG\tSTATE")
	for _, m := range list.Members {
		alive := "no"
		last := "-"
		lag := "-"
		state := "-"
		if m.Alive {
			alive = "yes"
			last = fmt.Sprint(m.LastIndex)
			lag = fmt.Sprint(m.Lag)
			state = fmt.Sprintf("%d %s", m.Revision, m.Digest)
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.Address, m.Role, alive, last, lag, state)
	}
	return w.Flush() // returns the first error of any write
}

// removedMember is the JSON of holt member remove.
type removedMember struct {
	Name string `json:"name"`
}

func newMemberRemove(cluster *clusterFlags) *cobra.Command {
	var output outputFlag
	var force bool
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Permanently remove a server from the cluster",
		Long: `Permanently remove a server from the cluster.

The server's process exits, and its data directory is rejected from then on. To join the machine again, move
that directory aside and start the server with --join and a token. If the server is the leader, it hands over
leadership first.

The command removes nothing if the servers that still respond would not form a majority afterwards. With
--force it removes the server anyway, and the cluster is unavailable until enough servers are back.`,
		Example:           "  holt member remove server-3",
		Aliases:           []string{"rm"},
		Args:              arguments("NAME"),
		ValidArgsFunction: completeArgument(fromCluster(memberNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := client.Request{Method: http.MethodDelete, Path: join.PathMembers + "/" + args[0]}
			if force {
				request.Query = "force=true"
			}
			err := cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return c.Do(ctx, request, nil)
			})
			if err != nil {
				return err
			}
			if output.isJSON() {
				return printJSON(cmd, removedMember{Name: args[0]})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is removed\n", args[0])
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove the server even if the cluster would lose its quorum")
	output.add(cmd)
	return cmd
}

func newMemberTransfer(cluster *clusterFlags) *cobra.Command {
	var output outputFlag
	var req holtapi.TransferRequest
	cmd := &cobra.Command{
		Use:     "transfer",
		Short:   "Transfer leadership to another server",
		Example: "  holt member transfer --to server-2",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var result holtapi.Transferred
			err := cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return c.Do(ctx, client.Request{Method: http.MethodPost, Path: join.PathMembers + "/transfer", Body: req}, &result)
			})
			if err != nil {
				return err
			}
			if output.isJSON() {
				return printJSON(cmd, result)
			}
			if result.Leader == "" {
				result.Leader = "another server"
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is now the leader\n", result.Leader)
			return err
		},
	}
	cmd.Flags().StringVar(&req.To, "to", "",
		"name of the server that should become the leader (default: the current leader chooses)")
	completeFlag(cmd, "to", fromCluster(memberNames))
	output.add(cmd)
	return cmd
}

func memberNames(ctx context.Context, c *client.Client, _ string) ([]string, error) {
	var list holtapi.MemberList
	if err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: join.PathMembers}, &list); err != nil {
		return nil, err
	}
	var names []string
	for _, member := range list.Members {
		names = append(names, member.Name)
	}
	return names, nil
}
