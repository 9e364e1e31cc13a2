//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/agent"
	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/image/control"
	"github.com/holt-project/holt/internal/localcluster"
)

// pullProgressInterval is how often a pull reports its progress.
const pullProgressInterval = time.Second

func newImage() *cobra.Command {
	var t imageTargets
	cmd := &cobra.Command{
		Use:   "image",
		Short: "List, pull, import and remove the images of this machine's agent",
		Long: `List, pull, import and remove the images of this machine's agent.

With --name, the command acts on every agent of a local cluster that holt up started. Pulls use the mirrors
and credentials in the agent's registries.yaml. Imported images stay until you remove them, while pulled
images are removed when the disk is full and no pod uses them.`,
		Example: `  sudo holt image list
  sudo holt image import shop.tar --name test`,
		Args: arguments(),
		RunE: showHelp,
	}
	f := cmd.PersistentFlags()
	f.StringVar(&t.runDir, "run-dir", agent.DefaultRunDir, "the agent's --run-dir")
	f.StringVar(&t.cluster, "name", "", "act on all agents of this local cluster")
	completeFlag(cmd, "name", localClusterNames)
	cmd.AddCommand(newImageList(&t), newImagePull(&t), newImageImport(&t), newImageRemove(&t))
	return cmd
}

func newImageList(t *imageTargets) *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List images",
		Example: "  sudo holt image list",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			images, err := t.list(cmd.Context(), cmd)
			// If only some agents failed, print the images of the others, and then return the errors.
			if err != nil && len(images) == 0 {
				return err
			}
			if output.isJSON() {
				return errors.Join(err, printJSON(cmd, images))
			}
			return errors.Join(err, printImages(cmd.OutOrStdout(), images, t.cluster != ""))
		},
	}
	output.add(cmd)
	return cmd
}

func newImagePull(t *imageTargets) *cobra.Command {
	return &cobra.Command{
		Use:               "pull IMAGE...",
		Short:             "Pull images from their registries",
		Example:           "  sudo holt image pull nginx:1.27 ghcr.io/example/shop:2",
		Args:              arguments("IMAGE..."),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: t.forEachArgument(func(ctx context.Context, a imageAgent, ref string) error {
			return a.pull(ctx, ref)
		}),
	}
}

func newImageImport(t *imageTargets) *cobra.Command {
	return &cobra.Command{
		Use:     "import FILE...",
		Short:   "Import OCI archives or the output of docker save, compressed or not",
		Example: "  sudo holt image import shop.tar.gz",
		Args:    arguments("FILE..."),
		RunE: t.forEachArgument(func(ctx context.Context, a imageAgent, file string) error {
			path, err := filepath.Abs(file)
			if err != nil {
				return err
			}
			images, err := a.Import(ctx, path)
			if err != nil {
				return err
			}
			return a.printAdded("imported", images)
		}),
	}
}

func newImageRemove(t *imageTargets) *cobra.Command {
	return &cobra.Command{
		Use:     "rm IMAGE...",
		Aliases: []string{"remove"},
		Short:   "Remove images; if an image has several names, only the given name is removed",
		Example: "  sudo holt image rm nginx:1.27",
		Args:    arguments("IMAGE..."),
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return nameSource(t.imageNames).matching(cmd, typed), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: t.forEachArgument(func(ctx context.Context, a imageAgent, ref string) error {
			if err := a.Remove(ctx, ref); err != nil {
				return err
			}
			return a.printf("%s is removed\n", ref)
		}),
	}
}

// forEachArgument returns a RunE that calls do for each argument on each agent, and continues after errors.
func (t *imageTargets) forEachArgument(do func(context.Context, imageAgent, string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return t.forEachAgent(cmd.Context(), cmd, func(ctx context.Context, a imageAgent) error {
			var errs []error
			for _, arg := range args {
				errs = append(errs, do(ctx, a, arg))
			}
			return errors.Join(errs...)
		})
	}
}

// imageTargets selects the agents that a command acts on: all agents of a local cluster, or else the one at runDir.
type imageTargets struct{ runDir, cluster string }

// imageAgent is the client of one agent, along with the output for messages about that agent.
type imageAgent struct {
	*control.Client
	host string // empty for the agent of this machine
	out  *sharedWriter
}

// sharedWriter keeps the lines about different agents from being mixed up, because their goroutines write concurrently.
type sharedWriter struct {
	mu  sync.Mutex
	out io.Writer
}

// printf prints a message, prefixed with the agent's host if it belongs to a local cluster.
func (a imageAgent) printf(format string, args ...any) error {
	a.out.mu.Lock()
	defer a.out.mu.Unlock()
	if a.host != "" {
		format = a.host + ": " + format
	}
	_, err := fmt.Fprintf(a.out.out, format, args...)
	return err
}

// forEachAgent calls do for all agents concurrently. The error has a line for each agent that failed.
func (t *imageTargets) forEachAgent(ctx context.Context, cmd *cobra.Command, do func(context.Context, imageAgent) error) error {
	out := &sharedWriter{out: cmd.OutOrStdout()}
	if t.cluster == "" {
		return do(ctx, imageAgent{Client: control.New(t.runDir), out: out})
	}
	cluster, err := localcluster.Load(t.cluster)
	if err != nil {
		return err
	}
	hosts, err := cluster.Hosts(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, host := range hosts {
		if !host.RunsAgent {
			continue
		}
		wg.Go(func() {
			target := imageAgent{Client: control.New(cluster.RunDir(host.Name)), host: host.Name, out: out}
			if err := do(ctx, target); err != nil {
				errs[i] = fmt.Errorf("%s: %w", host.Name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// pull pulls an image and reports its progress once a second, because a large image takes a long time.
func (a imageAgent) pull(ctx context.Context, ref string) error {
	lastReported := time.Now()
	images, err := a.Pull(ctx, ref, func(u control.Update) {
		if u.Total > 0 && time.Since(lastReported) >= pullProgressInterval {
			lastReported = time.Now()
			_ = a.printf("%s: %s of %s\n", ref, megabytes(u.Done), megabytes(u.Total)) // printAdded reports a broken output
		}
	})
	if err != nil {
		return err
	}
	return a.printAdded("pulled", images)
}

// printAdded prints a line for each image that was pulled or imported.
func (a imageAgent) printAdded(verb string, images []image.Image) error {
	for _, img := range images {
		name := cmp.Or(strings.Join(tags(img), ", "), "an unnamed image")
		if err := a.printf("%s %s (%s, %s)\n", verb, name, shortID(img.ID), megabytes(img.Size)); err != nil {
			return err
		}
	}
	return nil
}

// listedImage is an item in the JSON of holt image list.
type listedImage struct {
	// Host is empty for the agent of this machine.
	Host  string   `json:"host,omitempty"`
	ID    string   `json:"id"`
	Tags  []string `json:"tags,omitempty"`
	Bytes int64    `json:"bytes"`
}

// list returns the images of the agents that answered, along with the errors of the others.
func (t *imageTargets) list(ctx context.Context, cmd *cobra.Command) ([]listedImage, error) {
	var mu sync.Mutex
	listed := []listedImage{}
	err := t.forEachAgent(ctx, cmd, func(ctx context.Context, a imageAgent) error {
		// An agent that fails adds no images, and forEachAgent collects its error.
		images, err := a.List(ctx)
		mu.Lock()
		defer mu.Unlock()
		for _, img := range images {
			listed = append(listed, listedImage{Host: a.host, ID: img.ID, Tags: tags(img), Bytes: img.Size})
		}
		return err
	})
	slices.SortFunc(listed, func(a, b listedImage) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID))
	})
	return listed, err
}

// imageNames returns the tags on the agents that answered, along with the errors of the others.
func (t *imageTargets) imageNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	images, err := t.list(ctx, cmd)
	var names []string
	for _, img := range images {
		names = append(names, img.Tags...)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func printImages(out io.Writer, images []listedImage, withHosts bool) error {
	var lines []string
	for _, img := range images {
		names := img.Tags
		if len(names) == 0 {
			names = []string{"<none>"}
		}
		for _, name := range names {
			line := name + "\t" + shortID(img.ID) + "\t" + megabytes(img.Bytes)
			if withHosts {
				line = img.Host + "\t" + line
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	header := "NAME\tIMAGE ID\tSIZE"
	if withHosts {
		header = "HOST\t" + header
	}
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, strings.Join(append([]string{header}, lines...), "\n"))
	return w.Flush() // returns the first error of any write
}

// tags returns the image's names, except for those that contain a digest.
func tags(img image.Image) []string {
	return slices.DeleteFunc(slices.Clone(img.Names), func(n string) bool { return strings.Contains(n, "@") })
}

func shortID(digest string) string {
	id := strings.TrimPrefix(digest, "sha256:")
	return id[:min(len(id), 12)]
}
