package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/terminal"
)

// cleanupTime is how long an interrupted builder gets to remove its containers.
const cleanupTime = 10 * time.Second

// Build describes an image to build.
type Build struct {
	// Tags are the image's names in the engine.
	Tags []string
	// Platform is like linux/amd64.
	Platform string
	// Context is a directory. Dockerfile is a path, or empty if there is no such file. Text is its content in either case.
	Context, Dockerfile, Text string
	Target                    string
	Args, Labels              map[string]string
	// CacheFrom and CacheTo are as in a Compose file. Those that the engine cannot use are left out, with a note.
	CacheFrom, CacheTo []string
	// ReplacedImages has the local images that the builder must take instead of some that the Dockerfile uses.
	ReplacedImages map[ImageUse]string
	// Flags are further options, and Env further variables of the builder's process.
	Flags, Env []string
}

// builder is the program behind an engine's build command. Each has its own options.
type builder int

const (
	buildah builder = iota // also in Podman
	buildx
	classicDocker
)

// builder asks the build command itself, because Docker's version, plugins, aliases and variables all affect which program
// runs. Without a clear answer it assumes buildx: a needless --load causes an error, but a missing one loses the image.
func (e Engine) builder(ctx context.Context) builder {
	if e.Name != "docker" {
		return buildah
	}
	help, err := e.answer(ctx, "build", "--help")
	if err == nil && strings.Contains(help, "--tag") && !strings.Contains(help, "--load") {
		return classicDocker
	}
	return buildx
}

// Build builds an image with the engine's cache, so unchanged sources give the same image. The builder prints to out.
func (e Engine) Build(ctx context.Context, b Build, out io.Writer) error {
	kind := e.builder(ctx)
	if kind == classicDocker && len(b.ReplacedImages) > 0 {
		return errors.New("docker needs buildx to build on the image of another service: install buildx, or use a multi-stage Dockerfile")
	}
	caches, notes := e.cacheArguments(ctx, b, kind)
	for _, note := range notes {
		fmt.Fprintln(out, "Note:", note)
	}
	b.Flags = slices.Concat(caches, contextArguments(b.ReplacedImages, kind), b.Flags)
	if kind == buildah {
		var reason string
		b, reason = guardBuildahCache(b)
		if reason != "" {
			fmt.Fprintf(out, "Note: the cache of %s can miss changes in this Dockerfile's %s, so the build does not use it.\n", e.Name, reason)
		}
	}
	cmd := exec.CommandContext(ctx, e.Path, buildArguments(b, kind)...)
	// Docker's attestation has the time of the build, so it would give each build a new digest.
	cmd.Env = slices.Concat(os.Environ(), []string{"BUILDX_NO_DEFAULT_ATTESTATIONS=1"}, b.Env)
	if b.Dockerfile == "" {
		cmd.Stdin = strings.NewReader(b.Text)
	}
	cmd.Stdout = terminal.Unfiltered(out) // the engine draws its own progress
	cmd.Stderr = cmd.Stdout
	cmd.WaitDelay = cleanupTime
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	// ErrWaitDelay means that the build succeeded, but one of the engine's children kept the output open.
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("%s build failed (%w)", e.Name, err)
	}
	return nil
}

// RemoveTag removes one name of an image, even if ctx is canceled. The image stays if it has another name.
func (e Engine) RemoveTag(ctx context.Context, tag string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTime)
	defer cancel()
	return e.ask(ctx, "rmi", "--", tag)
}

func buildArguments(b Build, kind builder) []string {
	if b.Dockerfile == "" {
		b.Dockerfile = "-"
	}
	args := []string{"build"}
	for _, tag := range b.Tags {
		args = append(args, "--tag="+tag)
	}
	args = append(args, "--platform="+b.Platform, "--file="+b.Dockerfile)
	switch kind {
	case buildah:
		args = append(args, "--layers", "--format=docker") // the format OCI ignores a Dockerfile's SHELL
	case buildx:
		args = append(args, "--load") // otherwise most of its drivers keep the image to themselves
	}
	if b.Target != "" {
		args = append(args, "--target="+b.Target)
	}
	return slices.Concat(args, pairs("--build-arg", b.Args), pairs("--label", b.Labels), b.Flags, []string{"--", b.Context})
}

// contextArguments replaces images with named contexts.
//
// Buildah looks up the word after FROM before it replaces the variables in it, so it needs a context for that spelling too.
// Buildx would reject such a name.
func contextArguments(replaced map[ImageUse]string, kind builder) []string {
	contexts := map[string]string{}
	for use, image := range replaced {
		contexts[use.Name] = "docker-image://" + image
		if kind == buildah {
			contexts[use.Text] = "docker-image://" + image
		}
	}
	return pairs("--build-context", contexts)
}

// pairs sorts the options, because their order is part of the cache's key.
func pairs(option string, values map[string]string) (args []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		args = append(args, option+"="+name+"="+values[name])
	}
	return args
}
