package engine_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/engine"
	"github.com/holt-project/holt/internal/testkit"
)

func TestBuildPassesEachValueAsOneArgument(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("BUILDX_BUILDER", "")
	// The shell stands in for the engine, and reads its first argument as a script.
	testkit.Must(t, os.WriteFile("build", []byte(`printf '%s|' "$@" "$BUILDX_NO_DEFAULT_ATTESTATIONS" "$TOKEN"; cat; exit 3`), 0o600))
	b := engine.Build{Tags: []string{"a"}, Platform: "linux/arm64", Context: "-my app", Text: "FROM scratch", Target: "last",
		Args: map[string]string{"B": "$(x) y", "A": ""}, Flags: []string{"--pull=true"}, Env: []string{"TOKEN=t"}}
	for name, own := range map[string]string{"docker": "--load|", "buildah": "--layers|--format=docker|"} {
		var out strings.Builder
		err := engine.Engine{Name: name, Path: "sh"}.Build(t.Context(), b, &out)
		want := "--tag=a|--platform=linux/arm64|--file=-|" + own + "--target=last|--build-arg=A=|--build-arg=B=$(x) y|--pull=true|--|-my app|1|t|FROM scratch"
		if out.String() != want || err == nil || !strings.Contains(err.Error(), "exit status 3") {
			t.Errorf("%s: %v\n got %s\nwant %s", name, err, &out, want)
		}
	}
}

// standIn installs a docker command that prints the arguments of a build. answers are further branches of its case statement.
func standIn(t *testing.T, answers string) engine.Engine {
	t.Helper()
	bin := t.TempDir()
	script := "#!/bin/sh\ncase \"$*\" in\n" + answers + "\n\"build --tag\"*) echo \"$*\" ;;\nesac\n"
	testkit.Must(t, os.WriteFile(filepath.Join(bin, "docker"), []byte(script), 0o700))
	t.Setenv("PATH", bin)
	e, err := engine.Find(t.Context(), "")
	testkit.Must(t, err)
	return e
}

func TestEachBuilderGetsWhatItSupports(t *testing.T) {
	const (
		buildx = `--version) echo 'Docker version 28.0.1, build 068a01e' ;; "build --help") echo '--load --tag' ;;
"buildx inspect") echo 'Driver: docker-container' ;;`
		fromAll = "--load --cache-from=shop:1 --cache-from=type=registry,ref=a.test:5000/c --cache-from=type=local,src=c --cache-to=type=inline"
		podman  = "--layers --format=docker --cache-from=a.test:5000/c --cache-to=a.test/c"
	)
	b := engine.Build{
		Tags:      []string{"a"},
		Context:   ".",
		CacheFrom: []string{"shop:1", "type=registry,ref=a.test:5000/c", "type=local,src=c", "type=s3,secret_access_key=hunter2,"},
		CacheTo:   []string{"type=inline", "a.test/c"},
	}
	for _, c := range []struct {
		name, answers, builder, want string
		notes                        int
	}{
		{"buildx", buildx, "", fromAll, 2},
		{"a selected builder", buildx, "own", fromAll + " --cache-to=a.test/c", 1},
		{"the containerd store", buildx + `"info --format"*) echo io.containerd.snapshotter.v1 ;;`, "", fromAll + " --cache-to=a.test/c", 1},
		{"the classic builder", `"build --help") echo --tag ;;`, "", "--cache-from=shop:1 --cache-from=a.test:5000/c", 4},
		{"podman-docker", `--version) echo 'podman version 5.4.2' ;;`, "", podman, 4},
		{"a link to Podman", `--version) echo 'docker version 5.4.2' ;;`, "", podman, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("BUILDX_BUILDER", c.builder)
			var out strings.Builder
			testkit.Must(t, standIn(t, c.answers).Build(t.Context(), b, &out))
			got := out.String()
			if !strings.HasSuffix(got, "--file=- "+c.want+" -- .\n") || strings.Count(got, "Note:") != c.notes || strings.Contains(got, "hunter2") {
				t.Errorf("want %s and %d notes in:\n%s", c.want, c.notes, got)
			}
		})
	}
}

func TestOnlyDockerCachesABuildThatMountsFiles(t *testing.T) {
	b := engine.Build{Tags: []string{"a"}, Context: ".", Text: "FROM a\nRUN --mount=target=/src make"}
	for version, wantCache := range map[string]bool{"Docker version 28.0.1, build 068a01e": true, "podman version 5.4.2": false} {
		var out strings.Builder
		testkit.Must(t, standIn(t, "--version) echo '"+version+"' ;;").Build(t.Context(), b, &out))
		if usesCache := !strings.Contains(out.String(), "--no-cache=true"); usesCache != wantCache {
			t.Errorf("%s: %s", version, &out)
		}
	}
}

func TestMountsMayEscapeOnlyFromAnOldBuildah(t *testing.T) {
	const (
		mounts = "FROM a\nRUN --mount=type=cache,id=../..,target=/m ls"
		podman = `--version) echo 'podman version 5.4.2' ;; "info --format"*) echo `
	)
	for _, c := range []struct {
		answers, dockerfile string
		want                bool
	}{
		{podman + "1.28.2 ;;", mounts, true},
		{podman + "1.38.0 ;;", mounts, true},
		{podman + "unknown ;;", mounts, true},
		{podman + "1.38.1 ;;", mounts, false},
		{podman + "1.40.0-dev ;;", mounts, false},
		{podman + "1.28.2 ;;", "FROM a\n# RUN --mount=target=/m ls\nRUN ls", false},
		{podman + "1.28.2 ;;", "FROM a\nRUN --'mount'=target=/m ls", true},
		{podman + "1.28.2 ;;", "# escape=`\nFROM a\nRUN --mo`\n\n# a comment\nunt=target=/m ls", true},
		{"--version) echo 'Docker version 20.10.24, build 297e128' ;;", mounts, false},
	} {
		if got := standIn(t, c.answers).MountsMayEscape(t.Context(), c.dockerfile); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestPodmanDockerSavesAllPlatforms(t *testing.T) {
	e := standIn(t, `--version) echo 'podman version 5.4.2' ;; "manifest push"*--all*) echo all >image ;;`)
	path, err := e.Save(t.Context(), "list:1", t.TempDir())
	testkit.Must(t, err)
	saved, err := os.ReadFile(path)
	if string(saved) != "all\n" {
		t.Errorf("saved %q, %v", saved, err)
	}
}
