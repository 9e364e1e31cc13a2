package engine_test

import (
	"os"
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
	b := engine.Build{Tag: "a", Platform: "linux/arm64", Context: "-my app", Inline: "FROM scratch", Target: "last",
		Args: map[string]string{"B": "$(x) y", "A": ""}, Flags: []string{"--pull=true"}, Env: []string{"TOKEN=t"}}
	for name, own := range map[string]string{"docker": "", "buildah": "--layers|--format=docker|"} {
		var out strings.Builder
		err := engine.Engine{Name: name, Path: "sh"}.Build(t.Context(), b, &out)
		want := "--tag=a|--platform=linux/arm64|--file=-|" + own + "--target=last|--build-arg=A=|--build-arg=B=$(x) y|--pull=true|--|-my app|1|t|FROM scratch"
		if out.String() != want || err == nil || !strings.Contains(err.Error(), "exit status 3") {
			t.Errorf("%s: %v\n got %s\nwant %s", name, err, &out, want)
		}
	}
}
