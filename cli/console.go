package cli

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/consolerelay"
	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/terminal"
)

const consoleTimeout = 30 * time.Second

func newConsole() *cobra.Command {
	var (
		cluster         clusterFlags
		port            uint16
		noBrowser, link bool
	)
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Open the web console in a browser",
		Long: `Open the web console in a browser.

The command serves the console on 127.0.0.1 with the permissions of your kubeconfig until you stop it. It
prints a login link that works once and expires after 2 minutes. Press Enter to get another link.

If your browser is on another machine, use --link. The command then prints a login link to port 6444 of the
servers and exits.`,
		Example: `  holt console

  # On a server, get a link to open on your laptop.
  sudo holt console --link`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := protectOutput(cmd); err != nil {
				return err
			}
			c, _, err := cluster.connectAll(cmd.Context())
			if err != nil {
				return err
			}
			defer c.Close()
			ctx, cancel := context.WithTimeout(cmd.Context(), consoleTimeout)
			defer cancel()
			if link {
				return printLink(ctx, cmd, c)
			}
			if _, err := c.Fetch(ctx, "/version"); err != nil {
				return err
			}
			return runRelay(cmd, c, port, !noBrowser)
		},
	}
	cluster.add(cmd)
	cmd.Flags().Uint16Var(&port, "port", 0, "port to listen on at 127.0.0.1 (default: any free port)")
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "print the link without opening a browser")
	cmd.Flags().BoolVar(&link, "link", false, "print a one-time link to the console that the servers host, then exit")
	cmd.MarkFlagsMutuallyExclusive("link", "port")
	return cmd
}

func printLink(ctx context.Context, cmd *cobra.Command, c *client.Client) error {
	var link gate.Invitation
	err := c.Do(ctx, client.Request{Method: http.MethodPost, Path: gate.PathLink, Idempotent: true}, &link)
	if err != nil {
		return err
	}
	// Print the hints on stderr even if stdout fails.
	_, err = fmt.Fprintln(cmd.OutOrStdout(), link.URL)
	cmd.PrintErrln("The link works once and expires in 2 minutes.")
	if link.Warning != "" {
		cmd.PrintErrf("Your browser will show a warning, because %s.\n", link.Warning)
	}
	cmd.PrintErrf("Accept a certificate warning only if the certificate has this SHA-256 fingerprint:\n%s\n", link.Fingerprint)
	return err
}

// runRelay serves the console on 127.0.0.1 until the command is stopped. It prints nothing but links to stdout,
// so that scripts can read them.
// A link or a hint that cannot be printed is ignored, and the relay keeps serving.
func runRelay(cmd *cobra.Command, c *client.Client, port uint16, openBrowser bool) error {
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return fmt.Errorf("%w; choose another port with --port", err)
	}
	relay := consolerelay.New(c, listener.Addr().String())
	fmt.Fprintln(cmd.OutOrStdout(), relay.Link())
	cmd.PrintErrln("The link works once and expires in 2 minutes. Press Enter for another link, or Ctrl-C to stop.")

	terminal.AllowBackground()
	// If stdin ends or fails, Enter stops producing links, but the relay keeps serving.
	go func() {
		lines := bufio.NewScanner(cmd.InOrStdin())
		for lines.Scan() {
			fmt.Fprintln(cmd.OutOrStdout(), relay.Link())
		}
	}()

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	if openBrowser {
		wg.Go(func() {
			// The relay keeps serving without a browser, because the user can still open the printed link.
			if err := consolerelay.OpenBrowser(ctx, relay.Link()); err != nil {
				cmd.PrintErrf("Could not open a browser: %v. If your browser is on another machine, run: holt console --link\n", err)
			}
		})
	}
	return relay.Serve(ctx, listener)
}
