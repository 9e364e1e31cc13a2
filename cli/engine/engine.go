package engine

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// answerTimeout limits a query to an engine, whose daemon or virtual machine may hang.
	answerTimeout = 30 * time.Second
	// maxMessage bounds what an error keeps of an engine's output.
	maxMessage = 2000
)

// names has the engines in the order of preference.
var names = []string{"docker", "podman", "buildah"}

// Engine is an installed program that builds and keeps images.
type Engine struct {
	// Name is docker, podman or buildah. It is podman for a docker command that runs Podman.
	Name string
	Path string
}

// Find returns the named engine if it works. Without a name it returns the first engine that works.
func Find(ctx context.Context, name string) (Engine, error) {
	return first(ctx, name, "no container engine works: install or start Docker, Podman or Buildah",
		func(Engine) []string { return []string{"info"} })
}

// FindImage is like Find, but the engine must have the image.
func FindImage(ctx context.Context, name, image string) (Engine, error) {
	return first(ctx, name, fmt.Sprintf("no container engine has the image %q: build or pull it first", image), func(e Engine) []string {
		switch {
		case e.hasList(ctx, image):
			return []string{"info"}
		case e.Name == "buildah":
			return []string{"images", "--", image}
		}
		return []string{"image", "inspect", "--", image}
	})
}

// first returns the first engine in which the command of probe succeeds. If none does, the error is failure followed by each
// engine's reason. If ctx is canceled, it stops at the current engine and returns that probe's result.
func first(ctx context.Context, name, failure string, probe func(Engine) []string) (Engine, error) {
	candidates := names
	if slices.Contains(names, name) {
		candidates = []string{name}
	} else if name != "" {
		return Engine{}, fmt.Errorf("%q is not an engine: choose docker, podman or buildah", name)
	}
	for _, name := range candidates {
		path, err := exec.LookPath(name)
		if err != nil {
			failure += "\n  " + name + " is not installed"
			continue
		}
		e := Engine{Name: name, Path: path}
		if name == "docker" && e.isPodman(ctx) {
			e.Name = "podman"
		}
		err = e.ask(ctx, probe(e)...)
		if err == nil || ctx.Err() != nil {
			return e, err
		}
		failure += "\n  " + err.Error()
	}
	return Engine{}, errors.New(failure)
}

// isPodman recognizes the docker command of the package podman-docker, and a link to Podman. Podman prints the name that it was
// started under, whereas Docker prints "Docker" with a capital letter.
func (e Engine) isPodman(ctx context.Context) bool {
	// If the command fails, so does the probe that follows, which reports the reason.
	version, _ := e.answer(ctx, "--version")
	return podmanVersion.MatchString(version)
}

var podmanVersion = regexp.MustCompile(`(?m)^(podman\S*|docker(\.exe)?) version \S+\s*$`)

// ask runs a short command for its exit code.
func (e Engine) ask(ctx context.Context, args ...string) error {
	_, err := e.answer(ctx, args...)
	return err
}

// answer runs a short command, and returns its output.
func (e Engine) answer(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, answerTimeout, fmt.Errorf("%s did not respond within %s", e.Name, answerTimeout))
	defer cancel()
	var out strings.Builder
	cmd := exec.CommandContext(ctx, e.Path, args...)
	cmd.Stdout = &out
	err := e.runQuietly(ctx, cmd)
	return out.String(), err
}

// runQuietly runs a command of the engine. The engine's messages appear only in the error.
func (e Engine) runQuietly(ctx context.Context, cmd *exec.Cmd) error {
	var message lastBytes
	cmd.Stderr = &message
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // a child, such as ssh, may keep the pipe
		return nil
	}
	return fmt.Errorf("%s: %s (%w)", e.Name, strings.Join(strings.Fields(string(message)), " "), err)
}

// lastBytes keeps the end of an output.
type lastBytes []byte

func (b *lastBytes) Write(p []byte) (int, error) {
	*b = append(*b, p...)
	*b = (*b)[max(0, len(*b)-maxMessage):]
	return len(p), nil
}
