package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

func newAlerts() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alerts",
		Short: "Get a message when something breaks, by ntfy, Slack, Discord, Telegram, mail or webhook",
		Long: `Get a message when something breaks, by ntfy, Slack, Discord, Telegram, mail or webhook.

When a problem that holt status shows has lasted 45 seconds, Holt sends it once, with its cause and the next step. It sends
another message when the problem is resolved. There are no rules to write.`,
		Example: `  holt alerts add https://ntfy.sh/my-secret-topic --cluster-name prod
  holt alerts test
  holt alerts silence 2h`,
		SuggestFor: []string{"notify", "notifications"},
		Args:       arguments(),
		RunE:       showHelp,
	}
	cmd.AddCommand(newAlertsAdd(), newAlertsList(), newAlertsRemove(), newAlertsTest(), newAlertsSilence(), newAlertsUnsilence(),
		newAlertsHeartbeat())
	return cmd
}

// alertsFlags are the flags that all subcommands have.
type alertsFlags struct {
	cluster clusterFlags
	output  outputFlag
}

func (f *alertsFlags) add(cmd *cobra.Command) {
	f.output.add(cmd)
	f.cluster.addForAdmin(cmd)
}

// call posts the request, or sends a GET if it is nil. It prints the response as JSON if -o asks for that, and otherwise
// calls printText.
func (f *alertsFlags) call(cmd *cobra.Command, path string, request, response any, printText func(io.Writer) error) error {
	method := http.MethodPost
	if request == nil {
		method = http.MethodGet
	}
	err := f.cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		return c.Do(ctx, client.Request{Method: method, Path: path, Body: request}, response)
	})
	switch {
	case err != nil:
		return err
	case f.output.isJSON():
		return printJSON(cmd, response)
	}
	return printText(cmd.OutOrStdout())
}

// namespacesFlag is like namespaceFlag, for several namespaces. The context's namespace is not its default.
func namespacesFlag(cmd *cobra.Command, namespaces *[]string, usage string) {
	cmd.Flags().StringSliceVarP(namespaces, "namespace", "n", nil, usage)
	cmd.Flag("namespace").DefValue = "" // the help omits this default, but would print "[]"
	completeFlag(cmd, "namespace", namespaceNames)
}

// checkNamespacesFlag rejects an empty value, such as that of an unset shell variable, which would select the whole cluster.
func checkNamespacesFlag(cmd *cobra.Command, namespaces []string) error {
	hasEmptyName := len(namespaces) == 0 || slices.Contains(namespaces, "")
	if cmd.Flags().Changed("namespace") && hasEmptyName {
		return usageError(cmd, "--namespace must not be empty; name a namespace, or omit the flag to select the whole cluster")
	}
	return nil
}

// warnOfMissingNamespaces points out likely typos. It ignores failed lookups, because the command itself has succeeded.
func (f *alertsFlags) warnOfMissingNamespaces(cmd *cobra.Command, namespaces []string) {
	if len(namespaces) == 0 {
		return
	}
	_ = f.cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		for _, name := range namespaces {
			err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: "/api/v1/namespaces/" + name}, &struct{}{})
			if apierrors.IsNotFound(err) {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the namespace %s does not exist. Check its spelling, unless you will create it later.\n", name)
			}
		}
		return nil
	})
}

// secretURL is a URL from an argument, a file or standard input.
type secretURL struct{ file string }

func (u *secretURL) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&u.file, "url-file", "", "read the URL from this file, which keeps it out of the shell's history")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 1: // the message must not repeat the argument, which may be a part of the URL
			return usageError(cmd, "unexpected second argument; put the URL in single quotes")
		case len(args) == 1 && u.file != "":
			return usageError(cmd, "pass either a URL or --url-file")
		case len(args) == 0 && u.file == "":
			return usageError(cmd, "missing argument URL; pass - to read it from standard input")
		}
		return nil
	}
	cmd.ValidArgsFunction = cobra.NoFileCompletions
}

func (u *secretURL) read(cmd *cobra.Command, args []string) (string, error) {
	input := cmd.InOrStdin()
	switch {
	case u.file == "" && args[0] != "-":
		return args[0], nil
	case strings.Contains(u.file, "://"):
		return "", errors.New("--url-file takes the name of a file; pass a URL as the argument instead")
	case u.file != "" && u.file != "-":
		file, err := os.Open(u.file)
		if err != nil {
			return "", fmt.Errorf("read the URL: %w", err)
		}
		defer file.Close()
		input = file
	}
	const maxLine = 16 << 10 // more than a server accepts
	line, err := readLine(cmd.Context(), io.LimitReader(input, maxLine))
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("read the URL: %w", err)
	}
	if strings.TrimSpace(line) == "" {
		return "", errors.New("the first line of the input is empty; it must have the URL")
	}
	return strings.TrimSpace(line), nil
}

func newAlertsAdd() *cobra.Command {
	var flags alertsFlags
	var url secretURL
	var request holtapi.AddReceiver
	cmd := &cobra.Command{
		Use:   "add [URL|-]",
		Short: "Add a receiver for alerts",
		Long: `Add a receiver for alerts. The URL decides its kind:

  ntfy         https://ntfy.sh/TOPIC
  Slack        https://hooks.slack.com/services/...
  Discord      https://discord.com/api/webhooks/...
  Telegram     telegram://TOKEN@telegram?chats=CHAT
  mail         smtp://USER:PASSWORD@HOST:587?from=ADDRESS&to=ADDRESS
  webhook      any other https:// or http:// URL, which gets JSON

For a server of your own, put the kind before its URL: ntfy+, slack+, mattermost+, discord+ or telegram+. The URLs of the
shoutrrr library also work for these services.

The URL is protected like the cluster's keys, and Holt never prints it. To keep it out of your shell's history, pass - and
paste it, or use --url-file.`,
		Example: `  holt alerts add https://ntfy.sh/my-secret-topic --cluster-name prod
  holt alerts add ntfy+https://ntfy.example.com/alerts --details

  # Tell a team about its own apps only.
  holt alerts add --url-file slack-url.txt --name shop-team -n shop,shop-staging`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := checkNamespacesFlag(cmd, request.Namespaces); err != nil {
				return err
			}
			request.URL, err = url.read(cmd, args)
			if err != nil {
				return err
			}
			var added holtapi.AlertReceiver
			err = flags.call(cmd, holtapi.PathAlertsAdd, request, &added, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "added the receiver %s (%s at %s)\nTo send it a test message, run: holt alerts test %[1]s\n",
					added.Name, added.Kind, added.Host)
				return err
			})
			if err != nil {
				return err
			}
			flags.warnOfMissingNamespaces(cmd, request.Namespaces)
			return nil
		},
	}
	f := cmd.Flags()
	url.add(cmd)
	f.StringVar(&request.Name, "name", "", "name of the receiver (default: its kind)")
	namespacesFlag(cmd, &request.Namespaces, "send only the problems of these namespaces (default: all problems, including those of nodes and servers)")
	f.BoolVar(&request.Details, "details", false, "include log lines, termination messages and changed values, which may be confidential")
	f.StringVar(&request.Cluster, "cluster-name", "", "what to call this cluster in the messages to all receivers")
	flags.add(cmd)
	return cmd
}

func newAlertsHeartbeat() *cobra.Command {
	var flags alertsFlags
	var url secretURL
	cmd := &cobra.Command{
		Use:   "heartbeat [URL|-]",
		Short: "Set a URL that the cluster requests every minute, so that an outside service notices if it is dead",
		Long: `Set a URL that the cluster requests every minute, so that an outside service notices if it is dead.

A cluster whose servers are all down cannot send an alert. A service such as Healthchecks.io or Uptime Kuma can, when the
requests stop. Holt sends them only while the cluster has a leader with a quorum.

To turn the heartbeat off, run holt alerts remove heartbeat.`,
		Example: `  holt alerts heartbeat https://hc-ping.com/your-check-id
  holt alerts heartbeat --url-file heartbeat-url.txt`,
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := url.read(cmd, args)
			if err != nil {
				return err
			}
			var settings holtapi.AlertSettings
			return flags.call(cmd, holtapi.PathAlertsHeartbeat, holtapi.SetHeartbeat{URL: text}, &settings, func(w io.Writer) error {
				_, err := fmt.Fprintln(w, "the cluster now sends a heartbeat every minute\nTo check the URL, run: holt alerts test heartbeat")
				return err
			})
		},
	}
	url.add(cmd)
	flags.add(cmd)
	return cmd
}

func newAlertsList() *cobra.Command {
	var flags alertsFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the receivers, the heartbeat and the silences, without the URLs",
		Example: "  holt alerts list",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var settings holtapi.AlertSettings
			return flags.call(cmd, holtapi.PathAlerts, nil, &settings, func(w io.Writer) error { return printAlertSettings(w, settings) })
		},
	}
	flags.add(cmd)
	return cmd
}

func printAlertSettings(out io.Writer, settings holtapi.AlertSettings) error {
	state := func(r holtapi.AlertReceiver) string {
		if r.Untried {
			return "not tried by this leader yet"
		}
		if r.Error == "" {
			return "ok"
		}
		return "failing since " + r.FailingSince.UTC().Format(time.RFC3339) + ": " + r.Error
	}
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	if len(settings.Receivers) > 0 || settings.Heartbeat != nil {
		fmt.Fprintln(w, "NAME\tKIND\tHOST\tNAMESPACES\tDETAILS\tOPEN\tSTATE")
	}
	for _, r := range settings.Receivers {
		details := "no"
		if r.Details {
			details = "yes"
		}
		namespaces := cmp.Or(strings.Join(r.Namespaces, ","), "all")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n", r.Name, r.Kind, r.Host, namespaces, details, r.Open, state(r))
	}
	if r := settings.Heartbeat; r != nil {
		fmt.Fprintf(w, "%s\t%s\t%s\t-\t-\t-\t%s\n", r.Name, r.Kind, r.Host, state(*r))
	}
	if len(settings.Receivers) == 0 {
		fmt.Fprintln(w, "No alerts are sent, because there are no receivers. To add one, run: holt alerts add URL")
	} else {
		fmt.Fprintf(w, "\nMessages call this cluster %s.\n", settings.Cluster)
	}
	if len(settings.Receivers) > 0 && settings.Heartbeat == nil {
		fmt.Fprintln(w, "You will get no message if all servers are down. To cover that, run: holt alerts heartbeat URL")
	}
	fmt.Fprint(w, describeSilences(settings.Silences))
	return w.Flush()
}

func describeSilences(silences []holtapi.Silence) string {
	var text strings.Builder
	for _, silence := range silences {
		subject := "All alerts"
		if silence.Namespace != "" {
			subject = "Alerts about the namespace " + silence.Namespace
		}
		fmt.Fprintf(&text, "%s are silenced until %s.\n", subject, silence.Until.UTC().Format(time.RFC3339))
	}
	return text.String()
}

func receiverNames(ctx context.Context, c *client.Client, _ string) ([]string, error) {
	var settings holtapi.AlertSettings
	if err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathAlerts}, &settings); err != nil {
		return nil, err
	}
	var names []string
	for _, r := range settings.Receivers {
		names = append(names, r.Name)
	}
	if settings.Heartbeat != nil {
		names = append(names, settings.Heartbeat.Name)
	}
	return names, nil
}

func newAlertsRemove() *cobra.Command {
	var flags alertsFlags
	cmd := &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm"},
		Short:   "Remove a receiver or the heartbeat",
		Example: `  holt alerts remove slack
  holt alerts remove heartbeat`,
		Args:              arguments("NAME"),
		ValidArgsFunction: completeArgument(fromCluster(receiverNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var removed holtapi.AlertReceiver
			return flags.call(cmd, holtapi.PathAlertsRemove, holtapi.ReceiverSelection{Name: args[0]}, &removed, func(w io.Writer) error {
				_, err := fmt.Fprintln(w, "removed", removed.Name)
				return err
			})
		},
	}
	flags.add(cmd)
	return cmd
}

func newAlertsTest() *cobra.Command {
	var flags alertsFlags
	cmd := &cobra.Command{
		Use:   "test [NAME]",
		Short: "Send a test message to one receiver, or to all of them and the heartbeat",
		Long: `Send a test message to one receiver, or to all of them and the heartbeat.

The leader sends the message, just as it sends alerts. The command fails if a receiver does not accept the message.`,
		Example: `  holt alerts test
  holt alerts test slack`,
		Args:              arguments("[NAME]"),
		ValidArgsFunction: completeArgument(fromCluster(receiverNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var selection holtapi.ReceiverSelection
			if len(args) > 0 {
				selection.Name = args[0]
			}
			var results []holtapi.ReceiverTestResult
			err := flags.call(cmd, holtapi.PathAlertsTest, selection, &results, func(w io.Writer) error {
				for _, result := range results {
					if _, err := fmt.Fprintf(w, "%s: %s\n", result.Name, cmp.Or(result.Error, "sent")); err != nil {
						return err
					}
				}
				return nil
			})
			var failed []string
			for _, result := range results {
				if result.Error != "" {
					failed = append(failed, result.Name)
				}
			}
			if err == nil && len(failed) > 0 {
				return fmt.Errorf("the test failed for %s; to replace a wrong URL, remove it with holt alerts remove and add it again",
					strings.Join(failed, ", "))
			}
			return err
		},
	}
	flags.add(cmd)
	return cmd
}
