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
	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/agent"
	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/image/control"
	"github.com/holt-project/holt/internal/localcluster"
)

// reportEvery is how often a pull tells how far it is.
const reportEvery = time.Second

func newImage() *cobra.Command {
	var t imageTargets
	cmd := &cobra.Command{
		Use:   "image",
		Short: "List, pull, import and remove images of the agent on this machine",
		Long: `List, pull, import and remove images of the agent on this machine.

With --name, the command does the same to every agent of a cluster that holt up started. Mirrors and credentials are
those of the agent's registries.yaml. Imported images stay until they are removed by hand; pulled ones go when no pod
uses them and the disk is full.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f := cmd.PersistentFlags()
	f.StringVar(&t.runDir, "run-dir", agent.DefaultRunDir, "the agent's --run-dir")
	f.StringVar(&t.cluster, "name", "", "local cluster on whose agents the command acts")
	ls := &cobra.Command{Use: "ls", Short: "List images", Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return t.list(cmd) }}
	cmd.AddCommand(ls,
		newImageVerb(&t, "pull", "IMAGE", "Fetch images from their registries", func(ctx context.Context, a imageAgent, ref string) error {
			return a.pull(ctx, ref)
		}),
		newImageVerb(&t, "import", "FILE", "Import archives: OCI layouts or docker save's, also compressed", func(ctx context.Context, a imageAgent, file string) error {
			path, err := filepath.Abs(file)
			if err != nil {
				return err
			}
			images, err := a.Import(ctx, path)
			return a.brought(images, err)
		}),
		newImageVerb(&t, "rm", "IMAGE", "Remove images, or one name of an image that has others", func(ctx context.Context, a imageAgent, ref string) error {
			if err := a.Remove(ctx, ref); err != nil {
				return err
			}
			return a.say("%s is removed\n", ref)
		}))
	return cmd
}

func newImageVerb(t *imageTargets, verb, what, short string, do func(context.Context, imageAgent, string) error) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " " + what + "...",
		Short: short,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return fmt.Errorf("holt image %s needs at least one %s", verb, what)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.each(cmd, func(ctx context.Context, a imageAgent) error {
				var errs []error
				for _, arg := range args {
					errs = append(errs, do(ctx, a, arg))
				}
				return errors.Join(errs...)
			})
		},
	}
}

// imageTargets say whose images a command is about.
type imageTargets struct{ runDir, cluster string }

// imageAgent is one agent, and the way to tell of it.
type imageAgent struct {
	*control.Client
	host string // empty for the agent of this machine
	out  *sharedWriter
}

// sharedWriter keeps lines whole that several agents' work writes.
type sharedWriter struct {
	mu  sync.Mutex
	out io.Writer
}

func (a imageAgent) say(format string, args ...any) error {
	a.out.mu.Lock()
	defer a.out.mu.Unlock()
	if a.host != "" {
		format = a.host + ": " + format
	}
	_, err := fmt.Fprintf(a.out.out, format, args...)
	return err
}

// each does something to all agents at once. The error has a line for each that failed.
func (t *imageTargets) each(cmd *cobra.Command, do func(context.Context, imageAgent) error) error {
	out := &sharedWriter{out: cmd.OutOrStdout()}
	if t.cluster == "" {
		return do(cmd.Context(), imageAgent{Client: control.New(t.runDir), out: out})
	}
	s, err := localcluster.Load(t.cluster)
	if err != nil {
		return err
	}
	hosts, err := s.Hosts(cmd.Context())
	if err != nil {
		return err
	}
	errs := make([]error, len(hosts))
	var group errgroup.Group
	for i, h := range hosts {
		if !h.RunsAgent {
			continue
		}
		group.Go(func() error {
			if err := do(cmd.Context(), imageAgent{Client: control.New(s.RunDir(h.Name)), host: h.Name, out: out}); err != nil {
				errs[i] = fmt.Errorf("%s: %w", h.Name, err)
			}
			return nil
		})
	}
	return errors.Join(group.Wait(), errors.Join(errs...))
}

// pull says how far it is, once a second, since a large image takes long.
func (a imageAgent) pull(ctx context.Context, ref string) error {
	last := time.Now()
	images, err := a.Pull(ctx, ref, func(u control.Update) {
		if u.Total > 0 && time.Since(last) >= reportEvery {
			last = time.Now()
			_ = a.say("%s: %s of %s\n", ref, megabytes(u.Done), megabytes(u.Total)) // the last line tells
		}
	})
	return a.brought(images, err)
}

func (a imageAgent) brought(images []image.Image, err error) error {
	if err != nil {
		return err
	}
	for _, img := range images {
		if err := a.say("%s is there: %s, %s\n", cmp.Or(strings.Join(tags(img), ", "), "an image without a name"), shortID(img), megabytes(img.Size)); err != nil {
			return err
		}
	}
	return nil
}

func (t *imageTargets) list(cmd *cobra.Command) error {
	var mu sync.Mutex
	var lines []string
	err := t.each(cmd, func(ctx context.Context, a imageAgent) error {
		images, err := a.List(ctx)
		mu.Lock()
		defer mu.Unlock()
		for _, img := range images {
			names := tags(img)
			if len(names) == 0 {
				names = []string{"<none>"}
			}
			for _, name := range names {
				line := name + "\t" + shortID(img) + "\t" + megabytes(img.Size)
				if a.host != "" {
					line = a.host + "\t" + line
				}
				lines = append(lines, line)
			}
		}
		return err
	})
	if err != nil && len(lines) == 0 {
		return err
	}
	slices.Sort(lines)
	head := "NAME\tIMAGE ID\tSIZE"
	if t.cluster != "" {
		head = "HOST\t" + head
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, strings.Join(append([]string{head}, lines...), "\n"))
	return errors.Join(err, w.Flush()) // returns the first error of any write
}

// tags are the names that people use.
func tags(img image.Image) []string {
	return slices.DeleteFunc(slices.Clone(img.Names), func(n string) bool { return strings.Contains(n, "@") })
}

func shortID(img image.Image) string {
	id := strings.TrimPrefix(img.ID, "sha256:")
	return id[:min(len(id), 12)]
}
