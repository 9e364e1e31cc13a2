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
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/podlogs"
	"github.com/holt-project/holt/internal/holtapi/appid"
	"github.com/holt-project/holt/internal/holtapi/logsapi"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
)

type tailOptions struct {
	cluster                    clusterFlags
	output                     outputFlag
	namespace, container, node string
	follow, timestamps         bool
	since                      time.Duration
	tail                       int
}

func newTail() *cobra.Command {
	var o tailOptions
	cmd := &cobra.Command{
		Use:   "tail POD | KIND/NAME",
		Short: "Print the logs of a pod or a workload, including deleted pods",
		Long: `Print the logs of a pod or a workload, including deleted pods.

The command merges the lines of all containers by time, including the output from before each container's last
restart. If the lines come from several containers, each starts with [POD/CONTAINER]. Notes on standard error
explain anything that was left out. With -o json, each line is printed as one JSON object.

A node keeps the end of a deleted pod's logs for up to 24 hours. You need permission to get pods/log.

To print the complete, unmodified output of one existing container, use holt logs, which is kubectl logs.`,
		Example: `  holt tail deployment/web -f
  holt tail web-0 -n shop --since 1d`,
		Args:              arguments("POD or KIND/NAME"),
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
	f.IntVar(&o.tail, "tail", logsapi.DefaultTail,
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
	var kinds []whyapi.Kind
	for _, appKind := range appid.Kinds {
		if kind, ok := whyapi.KindNamed(appKind.Name); ok {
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

func (o *tailOptions) run(cmd *cobra.Command, args []string) error {
	app, ok := parseApp(args[0])
	switch {
	case !ok:
		return fmt.Errorf("%q is not a pod or a workload; use a name such as web-0 or deployment/web", args[0])
	case o.since < 0:
		return errors.New("--since must be positive, such as 10m")
	case o.tail < 0 || o.tail > podlogs.MaxLines:
		return fmt.Errorf("--tail must be from 0 to %d; to print the whole log of an existing container, use holt logs",
			podlogs.MaxLines)
	}
	c, namespace, err := o.cluster.connectAll(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	app.Namespace = cmp.Or(o.namespace, namespace, "default")
	query := o.query(app, cmd.Flags().Changed("tail"))
	body, err := c.Stream(cmd.Context(), client.Request{Method: http.MethodGet, Path: logsapi.Path, Query: query})
	if lacksLogsPath(err) {
		return fmt.Errorf("the server is too old for holt tail; run holt upgrade --to FILE, or use holt logs: %w", err)
	}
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

// query returns the parameters of the request. It omits --tail unless the user set it, so that the server adds a note when
// the default cuts off older lines.
func (o *tailOptions) query(app appid.ID, hasTail bool) string {
	query := url.Values{"app": {app.String()}, "container": {o.container}, "node": {o.node}, "follow": {strconv.FormatBool(o.follow)}}
	if o.since > 0 {
		query.Set("since", time.Now().Add(-o.since).Format(time.RFC3339Nano))
	}
	if hasTail {
		query.Set("tail", strconv.Itoa(o.tail))
	}
	return query.Encode()
}

// parseApp parses POD or KIND/NAME. The result's namespace is a placeholder.
func parseApp(arg string) (appid.ID, bool) {
	kindWord, name, hasKind := strings.Cut(arg, "/")
	if !hasKind {
		kindWord = "pod"
		name = arg
	}
	kind, _ := whyapi.KindNamed(kindWord) // appid.Parse rejects the empty name of an unknown kind
	return appid.Parse("default/" + kind.Name + "/" + name)
}

// lacksLogsPath reports whether err comes from an older server, which rejects the path itself.
func lacksLogsPath(err error) bool {
	switch {
	case apierrors.IsNotFound(err):
		return !strings.Contains(err.Error(), logsapi.TextNamespace)
	case apierrors.IsForbidden(err):
		return strings.Contains(err.Error(), logsapi.Path)
	}
	return false
}
