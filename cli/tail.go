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
	kubeconfig, namespace, container, node string
	follow, timestamps                     bool
	since                                  time.Duration
	tail                                   int
}

func newTail() *cobra.Command {
	var o tailOptions
	cmd := &cobra.Command{
		Use:   "tail POD | KIND/NAME",
		Short: "Print the logs of a pod or a workload, also of deleted pods",
		Long: `Print the logs of a pod or a workload, also of deleted pods.

The lines of all containers are merged by time, with the run before a container's last restart.
If they come from several containers, each line begins with [POD/CONTAINER]. Notes on stderr say what is left out.
A node keeps the end of a deleted pod's logs for up to 24 hours. The command needs the right to get pods/log.
holt logs is kubectl logs: it prints the whole, unchanged output of one living container.`,
		Args: cobra.ExactArgs(1),
		RunE: o.run,
	}
	kubeconfigFlag(cmd, &o.kubeconfig)
	f := cmd.Flags()
	f.StringVarP(&o.namespace, "namespace", "n", "", "the object's namespace, if not that of the kubeconfig's context")
	f.StringVarP(&o.container, "container", "c", "", "only the containers of this name")
	f.StringVar(&o.node, "node", "", "only the pods of this node")
	f.BoolVarP(&o.follow, "follow", "f", false, "go on with new lines, restarts and new pods")
	f.DurationVar(&o.since, "since", 0, "only lines that are newer than this, such as 10m")
	f.IntVar(&o.tail, "tail", logsapi.DefaultTail, fmt.Sprintf("begin with this many lines, at most %d", podlogs.MaxLines))
	f.BoolVar(&o.timestamps, "timestamps", false, "print each line's time")
	return cmd
}

func (o *tailOptions) run(cmd *cobra.Command, args []string) error {
	app, ok := parseApp(args[0])
	switch {
	case !ok:
		return fmt.Errorf("%q is no pod and no workload: give a name such as web-0 or deployment/web", args[0])
	case o.since < 0:
		return errors.New("--since must be positive, such as 10m")
	case o.tail < 0 || o.tail > podlogs.MaxLines:
		return fmt.Errorf("--tail must be from 0 to %d; holt logs prints a living container's whole log", podlogs.MaxLines)
	}
	c, namespace, err := connectAll(cmd.Context(), o.kubeconfig)
	if err != nil {
		return err
	}
	defer c.Close()
	app.Namespace = cmp.Or(o.namespace, namespace, "default")
	body, err := c.Stream(cmd.Context(), client.Request{Method: http.MethodGet, Path: logsapi.Path, Query: o.query(app, cmd.Flags().Changed("tail"))})
	if lacksLogsPath(err) {
		return fmt.Errorf("this server's release has no merged logs; run holt upgrade, or use holt logs: %w", err)
	}
	if err != nil {
		return err
	}
	defer body.Close()
	printer := logPrinter{out: bufio.NewWriter(cmd.OutOrStdout()), notes: cmd.ErrOrStderr(), timestamps: o.timestamps}
	if err := printer.copy(body); !o.follow || cmd.Context().Err() == nil {
		return err
	}
	return nil // Ctrl-C is the usual end of --follow
}

// query leaves out the default tail, so that the server tells when it cuts the backlog.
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

func parseApp(arg string) (appid.ID, bool) {
	word, name, hasKind := strings.Cut(arg, "/")
	if !hasKind {
		word, name = "pod", word
	}
	kind, _ := whyapi.KindNamed(word)
	return appid.Parse("default/" + kind.Name + "/" + name)
}

// lacksLogsPath recognizes an older server, which refuses the path itself.
func lacksLogsPath(err error) bool {
	return apierrors.IsNotFound(err) && !strings.Contains(err.Error(), "namespace") ||
		apierrors.IsForbidden(err) && strings.Contains(err.Error(), logsapi.Path)
}
