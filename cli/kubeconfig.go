package cli

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/server/membership"
)

func newKubeconfig() *cobra.Command {
	var user kubeconfig.User
	var admin, server, file string
	cmd := &cobra.Command{
		Use:   "kubeconfig --user NAME",
		Short: "Make a kubeconfig for a user",
		Long: `Make a kubeconfig for a user. The key is made on this machine, and the cluster signs its certificate.

The user has the rights that roles give to the name and the groups. holt revoke invalidates all certificates of a name.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := user.Validate(); err != nil {
				return err
			}
			if _, err := join.URL(server); server != "" && (err != nil || !strings.HasPrefix(server, "https://")) {
				return fmt.Errorf("--server %q: write https://HOST:PORT", server)
			}
			if _, err := os.Lstat(file); err == nil {
				return fmt.Errorf("--file %s exists: choose another name, or move that file aside", file)
			}
			c, err := connect(cmd.Context(), admin)
			if err != nil {
				return err
			}
			defer c.Close()
			if err := membership.CheckNotRevoked(cmd.Context(), c, user.Name); err != nil {
				return err
			}
			id, err := user.Issue(cmd.Context(), c)
			if err != nil {
				return err
			}
			if server = cmp.Or(server, c.Servers()[0]); file != "" {
				return id.SaveKubeconfig(file, server, user.Name)
			}
			_, err = cmd.OutOrStdout().Write(id.Kubeconfig(server, user.Name))
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&user.Name, "user", "", "name of the user")
	f.StringSliceVar(&user.Groups, "group", nil, "groups of the user")
	f.DurationVar(&user.Lifetime, "ttl", 30*24*time.Hour, "how long the certificate is valid, from 10m to 8760h")
	f.StringVar(&server, "server", "", "URL at which the user reaches the API (default: that of --kubeconfig)")
	f.StringVar(&file, "file", "", "new file to write, with mode 0600 (default: the standard output)")
	f.StringVar(&admin, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	return cmd
}
