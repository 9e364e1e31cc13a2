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
	// Tag is the image's name in the engine. Platform is like linux/amd64.
	Tag, Platform string
	// Context is a directory. Inline is the Dockerfile's text, if Dockerfile is empty.
	Context, Dockerfile, Inline string
	Target                      string
	Args, Labels                map[string]string
	// Flags are further options, and Env further variables of the builder's process.
	Flags, Env []string
}

// Build builds an image with the engine's cache, so unchanged sources give the same image. The builder prints to out.
func (e Engine) Build(ctx context.Context, b Build, out io.Writer) error {
	cmd := exec.CommandContext(ctx, e.Path, e.buildArguments(b)...)
	// Docker's attestation has the time of the build, so it would give each build a new digest.
	cmd.Env = slices.Concat(os.Environ(), []string{"BUILDX_NO_DEFAULT_ATTESTATIONS=1"}, b.Env)
	cmd.Stdin = strings.NewReader(b.Inline)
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

func (e Engine) buildArguments(b Build) []string {
	if b.Dockerfile == "" {
		b.Dockerfile = "-"
	}
	args := []string{"build", "--tag=" + b.Tag, "--platform=" + b.Platform, "--file=" + b.Dockerfile}
	if e.Name != "docker" {
		args = append(args, "--layers", "--format=docker") // the format OCI ignores a Dockerfile's SHELL
	} else if os.Getenv("BUILDX_BUILDER") != "" {
		args = append(args, "--load") // such a builder may keep the image to itself
	}
	if b.Target != "" {
		args = append(args, "--target="+b.Target)
	}
	return slices.Concat(args, pairs("--build-arg", b.Args), pairs("--label", b.Labels), b.Flags, []string{"--", b.Context})
}

// pairs sorts the options, because their order is part of the cache's key.
func pairs(option string, values map[string]string) (args []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		args = append(args, option+"="+name+"="+values[name])
	}
	return args
}
