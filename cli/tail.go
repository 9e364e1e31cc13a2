package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/holtapi"
)

type tailOptions struct {
	cluster                    clusterFlags
	output                     outputFlag
	namespace, container, node string
	selector, search, until    string
	follow, timestamps, all    bool
	since                      time.Duration
	tail                       int
}

func newTail() *cobra.Command {
	var o tailOptions
	cmd := &cobra.Command{
		Use:   "tail POD | KIND/NAME | -l SELECTOR",
		Short: "Print the logs of a pod or a workload, including deleted pods",
		Long: `Print the logs of a pod or a workload, including deleted pods.

The command merges the lines of all containers by time, including the output from before each container's last
restart. If the lines come from several containers, each starts with [POD/CONTAINER]. Notes on standard error
explain anything that was left out. With -o json, each line is printed as one JSON object.

--search looks through everything that the nodes still have, and prints the newest lines that contain the text.
--all prints everything. With either flag, the command fails if it had to leave something out, for example
because a node did not respond.

A node keeps the end of a deleted pod's logs for up to 24 hours. You need permission to get pods/log.
A label selector finds only existing pods.

To print the complete, unmodified output of one existing container, use holt logs, which is kubectl logs.`,
		Example: `  holt tail deployment/web -f
  holt tail web-0 -n shop --since 1d
  holt tail deployment/web --search timeout
  holt tail deployment/web --all --timestamps > web.log`,
		Args:              o.checkArguments,
		ValidArgsFunction: completeApp,
		RunE:              o.run,
	}
	o.cluster.add(cmd)
	f := cmd.Flags()
	namespaceFlag(cmd, &o.namespace, "namespace of the pod or workload (default: the context's namespace)")
	f.StringVarP(&o.container, "container", "c", "", "only show containers with this name")
	f.StringVar(&o.node, "node", "", "only show pods on this node")
	f.BoolVarP(&o.follow, "follow", "f", false, "keep printing new lines, including those of restarted containers and new pods")
	durationFlag(f, &o.since, "since", 0, "only show lines newer than this, such as 10m or 1d")
	f.StringVar(&o.until, "until", "", "only show lines up to this time, such as 15:04, 2026-03-01 or 2h")
	f.StringVarP(&o.selector, "selector", "l", "", "show the existing pods with these labels, such as app=web, instead of a workload")
	f.StringVar(&o.search, "search", "", "only show lines that contain this text, ignoring case")
	f.BoolVar(&o.all, "all", false, "print all lines that the nodes still have")
	f.IntVar(&o.tail, "tail", holtapi.DefaultTail,
		fmt.Sprintf("number of recent lines to start with, at most %d", podlogs.MaxLines))
	f.BoolVar(&o.timestamps, "timestamps", false, "print the time of each line")
	completeFlag(cmd, "node", nodeNames)
	o.output.add(cmd)
	return cmd
}

// completeApp completes the name of a pod, or a workload as KIND/NAME.
func completeApp(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var kinds []holtapi.DiagnosedKind
	for _, appKind := range holtapi.AppKinds {
		if kind, ok := holtapi.DiagnosedKindNamed(appKind.Name); ok {
			kinds = append(kinds, kind)
		}
	}
	words, directive := completeObject(kinds)(cmd, args, typed)
	if strings.Contains(typed, "/") {
		return words, directive
	}
	if len(words) == 0 {
		directive = cobra.ShellCompDirectiveNoFileComp // a pod's name is complete, so a space may follow it
	}
	return append(words, podNames.matching(cmd, typed)...), directive
}

func (o *tailOptions) checkArguments(cmd *cobra.Command, args []string) error {
	switch {
	case o.selector == "":
		return arguments("POD or KIND/NAME")(cmd, args)
	case len(args) > 0:
		return usageError(cmd, fmt.Sprintf("unexpected argument %q; pass either a name or --selector", args[0]))
	}
	return nil
}

func (o *tailOptions) checkFlags(hasTail bool) error {
	switch {
	case o.since < 0:
		return errors.New("--since must be positive, such as 10m")
	case o.tail < 0 || o.tail > podlogs.MaxLines:
		return fmt.Errorf("--tail must be from 0 to %d; to print more, use --all or holt logs", podlogs.MaxLines)
	case o.follow && (o.all || o.search != "" || o.until != ""):
		return errors.New("--follow cannot be combined with --all, --search or --until")
	case o.all && (hasTail || o.search != ""):
		return errors.New("--all prints every line, so it cannot be combined with --tail or --search")
	case len(o.search) > podlogs.MaxSearchBytes:
		return fmt.Errorf("--search must be at most %d bytes long; search for a part of the text", podlogs.MaxSearchBytes)
	}
	return nil
}

func (o *tailOptions) run(cmd *cobra.Command, args []string) error {
	var app holtapi.AppID
	if o.selector == "" {
		var ok bool
		app, ok = parseApp(args[0])
		if !ok {
			return fmt.Errorf("%q is not a pod or a workload; use a name such as web-0 or deployment/web", args[0])
		}
	}
	query, err := o.query(cmd.Flags().Changed("tail"), time.Now())
	if err != nil {
		return err
	}
	c, namespace, err := o.cluster.connectAll(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	app.Namespace = cmp.Or(o.namespace, namespace, "default")
	if o.selector == "" {
		query.Set("app", app.String())
	} else {
		query.Set("namespace", app.Namespace)
		query.Set("selector", o.selector)
	}
	body, err := c.Stream(cmd.Context(), client.Request{Method: http.MethodGet, Path: holtapi.PathLogs, Query: query.Encode()})
	if err != nil {
		return err
	}
	defer body.Close()

	printer := logPrinter{out: bufio.NewWriter(cmd.OutOrStdout()), notes: cmd.ErrOrStderr(), timestamps: o.timestamps}
	if o.output.isJSON() {
		printer.out = bufio.NewWriter(rawOutput(cmd))
		printer.asJSON = true
	}
	err = printer.copy(body)
	if o.follow && cmd.Context().Err() != nil {
		return nil // Ctrl-C is the usual way to stop following
	}
	return err
}

// query checks the flags, and returns the request's parameters except those that select the pods. It omits --tail unless the
// user set it, so that the server adds a note when the default cuts off older lines.
func (o *tailOptions) query(hasTail bool, now time.Time) (url.Values, error) {
	if err := o.checkFlags(hasTail); err != nil {
		return nil, err
	}
	if _, err := labels.Parse(o.selector); err != nil {
		return nil, fmt.Errorf("--selector is invalid: %w; use labels such as app=web", err)
	}
	query := url.Values{"container": {o.container}, "node": {o.node}, "follow": {strconv.FormatBool(o.follow)}, "search": {o.search}}
	since := now.Add(-o.since)
	if o.since > 0 {
		query.Set("since", since.Format(time.RFC3339Nano))
	}
	if o.until != "" {
		until, err := parseTime(o.until, now)
		if err != nil {
			return nil, fmt.Errorf("--until %q is invalid; %w", o.until, err)
		}
		if o.since > 0 && until.Before(since) {
			return nil, errors.New("--until is earlier than --since, so no line can match")
		}
		query.Set("until", until.Format(time.RFC3339Nano))
	}
	if hasTail {
		query.Set("tail", strconv.Itoa(o.tail))
	}
	if o.all {
		query.Set("all", "true")
	}
	return query, nil
}

// parseApp parses POD or KIND/NAME. The result's namespace is a placeholder.
func parseApp(arg string) (holtapi.AppID, bool) {
	kindWord, name, hasKind := strings.Cut(arg, "/")
	if !hasKind {
		kindWord = "pod"
		name = arg
	}
	kind, _ := holtapi.DiagnosedKindNamed(kindWord) // holtapi.ParseAppID rejects the empty name of an unknown kind
	return holtapi.ParseAppID("default/" + kind.Name + "/" + name)
}
